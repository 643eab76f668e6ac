package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/store"
)

// This file has the rules by which the gate holds a call. They read what the rounds know.

// readBarrier says what had happened when a call began.
type readBarrier struct {
	lastStartedRound  uint64 // the last one that had begun
	lastMetadataGroup uint64
}

// admitCall admits a call. Only here may it be refused as not-ready, which says that nothing was carried out.
func (u *uploader) admitCall() (readBarrier, error) {
	u.mu.RLock()
	defer u.mu.RUnlock()
	if u.ctx.Err() != nil && errors.Is(context.Cause(u.ctx), errClosed) {
		return readBarrier{}, newDrainingError()
	}
	return readBarrier{u.lastStartedRound, u.lastMetadataGroup}, u.unavailableError(store.CodeNotReady)
}

func newDrainingError() error { return store.Errorf(store.CodeDraining, "the server is shutting down") }

// unavailableError returns an error with a code if no round is going to succeed soon. The caller holds mu.
func (u *uploader) unavailableError(code store.Code) error {
	switch {
	case u.ctx.Err() != nil:
		return &store.Error{Code: code, Detail: "this server does not write to the bucket any more", Err: context.Cause(u.ctx)}
	case u.outage:
		return &store.Error{Code: code, Detail: cmp.Or(describeCredentialsError(u.outageCause()), "the bucket with the second copy does not answer")}
	}
	return nil
}

// awaitCondition waits until a condition holds, which is tested under mu.
func (u *uploader) awaitCondition(ctx context.Context, condition func() bool) error {
	for {
		u.mu.RLock()
		done, changed, err := condition(), u.changed, u.unavailableError(store.CodeCommitTimeout)
		u.mu.RUnlock()
		if done {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-u.ctx.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitReplication holds the result of a call that has just ended with err, and returns the error that the caller gets. It waits
// until the log has every group so far, because the result may depend on any of them. And it waits for a round that began
// after the call did: a writer that has been replaced must not deny what its successor has stored.
func (u *uploader) awaitReplication(ctx context.Context, barrier readBarrier, err error) error {
	if isCanceledOrDraining(err) {
		return err
	}
	start := time.Now()
	u.mu.Lock()
	group := u.lastLocalGroup
	if barrier.lastStartedRound >= u.requiredRound {
		u.requiredRound = barrier.lastStartedRound + 1
		u.wake()
	}
	u.mu.Unlock()
	failure := u.awaitCondition(ctx, func() bool { return u.lastReplicatedGroup >= group && u.lastSucceededRound > barrier.lastStartedRound })
	held := time.Since(start)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.heldTimes[store.DurationBucket(held)]++
	u.heldNanos += int64(held)
	if failure != nil {
		return failure
	}
	return err
}

// isCanceledOrDraining reports whether an error is independent of what the store has.
func isCanceledOrDraining(err error) bool {
	if refusal, ok := errors.AsType[*store.Error](err); ok {
		return refusal.Code == store.CodeDraining
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// noOffsetLimit is the end of a partition whose records are all in the log.
const noOffsetLimit = 1<<63 - 1

// awaitVisibleEndOffset is like release, for a call that has read a partition from an offset on, or only a topic. A success needs no
// round: what the log has stays true, whoever writes. It returns the offset at which the result has to be cut off.
//
// Cutting cannot hide a change to a topic or a trim, nor serve a read from beyond the cut. Such a result waits until the
// log has all that it can have seen.
func (u *uploader) awaitVisibleEndOffset(ctx context.Context, barrier readBarrier, p store.Partition, offset int64, err error) (int64, error) {
	if err != nil {
		return 0, u.awaitReplication(ctx, barrier, err)
	}
	u.mu.RLock()
	end, behind := u.replicatedEnds[p.Topic][p.Number]
	group, metadataReplicated := u.lastLocalGroup, u.isMetadataReplicated(barrier)
	u.mu.RUnlock()
	switch {
	case !metadataReplicated || behind && offset > end:
		return noOffsetLimit, u.awaitCondition(ctx, func() bool { return u.lastReplicatedGroup >= group })
	case behind:
		return end, nil
	}
	return noOffsetLimit, nil
}

// isMetadataReplicated reports whether the log has all groups that reshape, and none has come since a call began. The caller holds mu.
func (u *uploader) isMetadataReplicated(barrier readBarrier) bool {
	return u.lastMetadataGroup == barrier.lastMetadataGroup && u.lastMetadataGroup <= u.lastReplicatedGroup
}

// awaitNewRecordsReplicated is like reveal, for a call that has seen one of some partitions grow beyond its offset.
func (u *uploader) awaitNewRecordsReplicated(ctx context.Context, barrier readBarrier, from store.Partition, offsets []int64) error {
	u.mu.RLock()
	group := u.lastLocalGroup
	u.mu.RUnlock()
	return u.awaitCondition(ctx, func() bool {
		if u.lastReplicatedGroup >= group || !u.isMetadataReplicated(barrier) {
			return u.lastReplicatedGroup >= group
		}
		hidden := false
		for number, end := range u.replicatedEnds[from.Topic] {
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
