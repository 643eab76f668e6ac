package consumer

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// progressInterval is how often the progress of a running call of [Consumer.RunWithProgress] is committed.
const progressInterval = time.Second

// progressHandler is the application's callback, to which [Consumer.RunWithProgress] passes records.
type progressHandler = func(ctx context.Context, records []producer.Stored, markHandled func(count int)) error

// RunWithProgress consumes the topic as [Consumer.Run] does, for a handler that may finish only some of a call's
// records. The handler calls markHandled(n) once it has finished the first n of them.
//
// Only marked records are committed: once a second during the call, and after it, even if it has failed. The others are
// delivered again. The commit does not wait for records that the handler has sent, so wait for those before you mark.
//
// RunWithProgress supports neither Concurrency nor retries of the handler.
func (c Consumer) RunWithProgress(
	ctx context.Context,
	client *producer.Client,
	handle func(ctx context.Context, records []producer.Stored, markHandled func(count int)) error,
) error {
	if err := c.validate(false); err != nil {
		return err
	}
	if c.Concurrency > 1 || c.DeadLetterTopic != "" || c.MaxAttempts != 0 || c.RetryDelay != 0 {
		return errors.New("consumer: RunWithProgress cannot have Concurrency, DeadLetterTopic, MaxAttempts or RetryDelay")
	}

	return c.runWorkers(ctx, client, stopGracePeriod, func(w *worker) error {
		s := newSerialDispatcher(w)
		s.processBatch = func(b *handlerBatch) { s.handleBatchWithProgress(b, handle) }
		return w.run(s)
	})
}

type generationKey struct{}

// LeaseGeneration returns the generation of the lease under which a handler of [Consumer.RunWithProgress] has got its
// records, given the context of that call. For any other context, it returns 0.
func LeaseGeneration(ctx context.Context) int64 {
	generation, _ := ctx.Value(generationKey{}).(int64)
	return generation
}

// handleBatchWithProgress passes a batch to the handler, and records which of its records the handler has marked.
func (s *serialDispatcher) handleBatchWithProgress(b *handlerBatch, handle progressHandler) {
	var marked atomic.Int64
	markHandled := func(count int) { marked.Store(int64(min(max(count, 0), len(b.records)))) }

	began := time.Now()
	call, endCall := context.WithCancel(context.WithValue(b.source.handlerCtx, generationKey{}, b.source.generation))
	defer endCall()
	go s.commitProgressDuring(call, *b, &marked)
	b.err = handle(call, slices.Clone(b.records), markHandled) // the handler may reorder the slice

	b.truncate(int(marked.Load()))
	s.recordHandlerTime(time.Since(began), len(b.records))
	s.updateState(func() { s.finishBatch(b) })
}

// commitProgressDuring commits the marked records of a batch at intervals, until the call ends.
func (s *serialDispatcher) commitProgressDuring(call context.Context, b handlerBatch, marked *atomic.Int64) {
	for ticks := time.Tick(progressInterval); ; {
		select {
		case <-call.Done():
			return
		case <-ticks:
		}

		handled := b
		handled.truncate(int(marked.Load()))
		s.updateState(func() {
			b.source.advancePosition(handled.next)
			b.source.commitRequested = b.source.dirty
		})
	}
}
