package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/store"
)

// This file has the rules by which the gate holds a call. They read what the rounds know.

// ticket says what had happened when a call began.
type ticket struct {
	round    uint64 // the last one that had begun
	reshaped uint64
}

// enter admits a call. Only here may it be refused as not-ready, which says that nothing was carried out.
func (r *rounds) enter() (ticket, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.life.Err() != nil && errors.Is(context.Cause(r.life), errClosed) {
		return ticket{}, errDraining()
	}
	return ticket{r.begun, r.reshaped}, r.refusal(store.CodeNotReady)
}

func errDraining() error { return store.Errorf(store.CodeDraining, "the server is shutting down") }

// refusal returns an error with a code if no round is going to succeed soon. The caller holds mu.
func (r *rounds) refusal(code store.Code) error {
	switch {
	case r.life.Err() != nil:
		return &store.Error{Code: code, Detail: "this server does not write to the bucket any more", Err: context.Cause(r.life)}
	case r.outage:
		return &store.Error{Code: code, Detail: cmp.Or(badCredentials(r.whyOutage()), "the bucket with the second copy does not answer")}
	}
	return nil
}

// await waits until a condition holds, which is tested under mu.
func (r *rounds) await(ctx context.Context, holds func() bool) error {
	for {
		r.mu.RLock()
		done, changed, err := holds(), r.changed, r.refusal(store.CodeCommitTimeout)
		r.mu.RUnlock()
		if done {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-r.life.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// release holds the result of a call that has just ended with err, and returns the error that the caller gets. It waits
// until the log has every group so far, because the result may depend on any of them. And it waits for a round that began
// after the call did: a writer that has been replaced must not deny what its successor has stored.
func (r *rounds) release(ctx context.Context, t ticket, err error) error {
	if saysNothing(err) {
		return err
	}
	start := time.Now()
	r.mu.Lock()
	group := r.tapped
	if t.round >= r.wanted {
		r.wanted = t.round + 1
		r.wake()
	}
	r.mu.Unlock()
	failure := r.await(ctx, func() bool { return r.copied >= group && r.passed > t.round })
	held := time.Since(start)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.heldTimes[store.DurationBucket(held)]++
	r.heldNanos += int64(held)
	if failure != nil {
		return failure
	}
	return err
}

// saysNothing reports whether an error is independent of what the store has.
func saysNothing(err error) bool {
	if refusal, ok := errors.AsType[*store.Error](err); ok {
		return refusal.Code == store.CodeDraining
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// noEnd is the end of a partition whose records are all in the log.
const noEnd = 1<<63 - 1

// reveal is like release, for a call that has read a partition from an offset on, or only a topic. A success needs no
// round: what the log has stays true, whoever writes. It returns the offset at which the result has to be cut off.
//
// Cutting cannot hide a change to a topic or a trim, nor serve a read from beyond the cut. Such a result waits until the
// log has all that it can have seen.
func (r *rounds) reveal(ctx context.Context, t ticket, p store.Partition, offset int64, err error) (int64, error) {
	if err != nil {
		return 0, r.release(ctx, t, err)
	}
	r.mu.RLock()
	end, behind := r.ends[p.Topic][p.Number]
	group, settled := r.tapped, r.settled(t)
	r.mu.RUnlock()
	switch {
	case !settled || behind && offset > end:
		return noEnd, r.await(ctx, func() bool { return r.copied >= group })
	case behind:
		return end, nil
	}
	return noEnd, nil
}

// settled reports whether the log has all groups that reshape, and none has come since a call began. The caller holds mu.
func (r *rounds) settled(t ticket) bool { return r.reshaped == t.reshaped && r.reshaped <= r.copied }

// revealGrowth is like reveal, for a call that has seen one of some partitions grow beyond its offset.
func (r *rounds) revealGrowth(ctx context.Context, t ticket, from store.Partition, offsets []int64) error {
	r.mu.RLock()
	group := r.tapped
	r.mu.RUnlock()
	return r.await(ctx, func() bool {
		if r.copied >= group || !r.settled(t) {
			return r.copied >= group
		}
		hidden := false
		for number, end := range r.ends[from.Topic] {
			if i := number - from.Number; i >= 0 && i < len(offsets) {
				if end > offsets[i] {
					return true
				}
				hidden = true
			}
		}
		return !hidden
	})
}
