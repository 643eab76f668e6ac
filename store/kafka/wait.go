package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
)

// pollInterval is how often the engine polls Kafka for new records while a reader is waiting for them.
const pollInterval = 20 * time.Millisecond

// waitingReaders tracks the Wait calls that are blocked until new records arrive. One ListOffsets request polls
// all their partitions, because long-polling fetches would block other reads on the same connection.
type waitingReaders struct {
	mu sync.Mutex
	// byPartition holds the waiting readers of each partition. The inner map goes from a reader's result
	// channel to the offset of the record that it is waiting for. Each reader receives only one result.
	byPartition map[store.Partition]map[chan error]int64
}

// Wait blocks until one of the partitions has a record at or after its given offset. offsets[i] applies to
// partition p.Number+i.
func (s *Store) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	last := store.Partition{Topic: p.Topic, Number: p.Number + len(offsets) - 1}
	if _, err := s.lookupTopicOfPartition(ctx, last, time.Second); err != nil {
		return err
	}

	result := make(chan error, 1)
	s.waiters.forEachPartition(p, len(offsets), func(i int, waiting map[chan error]int64) {
		waiting[result] = offsets[i]
	})
	defer s.waiters.forEachPartition(p, len(offsets), func(_ int, waiting map[chan error]int64) {
		delete(waiting, result)
	})

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closed:
		return newShuttingDownError()
	}
}

// forEachPartition calls do with the waiters of each of n consecutive partitions, starting at p. It holds w.mu,
// so do may add or remove waiters.
func (w *waitingReaders) forEachPartition(p store.Partition, n int, do func(i int, waiting map[chan error]int64)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range n {
		if w.byPartition[p] == nil {
			w.byPartition[p] = map[chan error]int64{}
		}
		do(i, w.byPartition[p])
		if len(w.byPartition[p]) == 0 {
			delete(w.byPartition, p)
		}
		p.Number++
	}
}

// wake notifies a partition's waiters whose offset is below end, the new end offset. If err is not nil, it
// sends err to all the partition's waiters.
func (w *waitingReaders) wake(p store.Partition, end int64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for result, offset := range w.byPartition[p] {
		if end > offset || err != nil {
			select {
			case result <- err:
			default: // the waiter has already been notified
			}
			delete(w.byPartition[p], result)
		}
	}
}

// isAnyWaitingFor reports whether a reader is waiting for the record at offset, and has not been woken yet.
func (w *waitingReaders) isAnyWaitingFor(p store.Partition, offset int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, awaited := range w.byPartition[p] {
		if awaited == offset {
			return true
		}
	}
	return false
}

// pollEndOffsets fetches the end offsets of the partitions that have waiting readers, and wakes the readers
// that have new records or whose topic was deleted.
func (s *Store) pollEndOffsets(ctx context.Context) {
	s.waiters.mu.Lock()
	partitions := slices.Collect(maps.Keys(s.waiters.byPartition))
	s.waiters.mu.Unlock()
	if len(partitions) == 0 {
		return
	}

	// Errors are ignored, so that one unresponsive broker does not hide the offsets that the others return.
	timeoutCtx, cancel := context.WithTimeout(ctx, time.Second)
	ends, _ := lastStableOffset.listOffsets(timeoutCtx, s.clients.poll, partitions...)
	cancel()

	for _, p := range partitions {
		if end, ok := ends[p]; ok {
			s.waiters.wake(p, end, nil)
		} else if _, err := s.lookupTopicOfPartition(ctx, p, time.Second); store.CodeOf(err) == store.CodeUnknownTopic {
			s.waiters.wake(p, 0, err)
		}
	}
}
