package bolt

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// CommitEach queues the writes right after one another, so that they normally share a commit group. It implements
// [store.Local].
func (s *Store) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	results := make([]store.Result, len(units))
	quick := make([]pendingWrite, 0, len(units))
	var slow []pendingWrite
	var quickWork int64
	for i := range units {
		r := &commitRequest{ctx: ctx, unit: units[i], done: make(chan struct{})}
		if results[i].Err = s.prepareRequest(ctx, r); results[i].Err != nil {
			continue
		}

		if gate, work := s.admissionSemaphoreFor(r); gate == s.quickGate {
			quick, quickWork = append(quick, pendingWrite{r, &results[i]}), quickWork+work
		} else {
			slow = append(slow, pendingWrite{r, &results[i]})
		}
	}

	s.submitTogether(ctx, quick, quickWork)

	// Only a few slow requests may be queued at once.
	for _, w := range slow {
		w.setResult(s.submit(ctx, w.request))
	}
	return results, nil
}

// A pendingWrite is one write of CommitEach, and the place for its result.
type pendingWrite struct {
	request *commitRequest
	result  *store.Result
}

// setResult reads the request only if err is nil, because the commit loop may otherwise still be using it.
func (w pendingWrite) setResult(err error) {
	if w.result.Err = err; err == nil {
		w.result.Acks = w.request.acks
	}
}

// submitTogether is submit for several quick requests of one principal. They share one admission permit for their
// total work. With a permit each, two calls could both hold a part of what they need, and wait for each other.
func (s *Store) submitTogether(ctx context.Context, writes []pendingWrite, work int64) {
	if len(writes) == 0 {
		return
	}

	release, refusal := s.admitTogether(ctx, writes, work)
	queued := s.enqueueEach(writes, refusal)
	if len(queued) == 0 {
		release()
		return
	}

	// The commit loop finishes requests in the order of the queue.
	last := queued[len(queued)-1].request
	interrupted := s.waiter.wait(ctx, last.done)
	if interrupted == nil {
		release()
	} else {
		go func() {
			<-last.done
			release()
		}()
	}

	for _, w := range queued {
		select {
		case <-w.request.done:
			w.setResult(w.request.err)
		default:
			w.setResult(interrupted)
		}
	}
}

// admitTogether waits until the writes are within their principal's limit, and the queue has space for all of them.
// The caller must call release even after an error.
func (s *Store) admitTogether(ctx context.Context, writes []pendingWrite, work int64) (release func(), err error) {
	principal := writes[0].request.unit.Principal
	workPass, err := s.quickGate.Enter(ctx, principal, work)
	if err != nil {
		return workPass.Leave, err
	}

	count := min(int64(len(writes)), maxQueuedByCommitEach(s.opts.QueueLength))
	queuePass, err := s.eachGate.Enter(ctx, principal, count)
	return func() {
		queuePass.Leave()
		workPass.Leave()
	}, err
}

// maxQueuedByCommitEach leaves a quarter of the queue to single writes. With the default length, the rest holds more
// than one commit group, so the next group fills while one is written.
func maxQueuedByCommitEach(queueLength int) int64 { return int64(queueLength - queueLength/4) }

// enqueueEach queues the writes whose caller is still authorized, and returns them. The others get their errors. If
// refusal is not nil, it is the error of all.
func (s *Store) enqueueEach(writes []pendingWrite, refusal error) (queued []pendingWrite) {
	// All checks come first, so that the commit loop does not find the queue empty between two of the writes.
	for _, w := range writes {
		if w.result.Err = refusal; refusal == nil {
			w.result.Err = w.request.unit.StillMay()
		}
	}

	queued = writes[:0]
	for _, w := range writes {
		if w.result.Err != nil {
			continue
		}
		if w.result.Err = s.enqueue(w.request); w.result.Err == nil {
			queued = append(queued, w)
		}
	}
	return queued
}
