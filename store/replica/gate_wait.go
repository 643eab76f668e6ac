package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/store"
)

// This file decides how long an engine call must wait for replication before the Gate may return its result.
// The decisions are based on the uploader's progress.

// A readBarrier records how far replication had got when a read or write began. It is used to decide how long
// the result must wait for replication.
type readBarrier struct {
	lastStartedRound  uint64 // how many replication rounds had started when the read or write began
	lastMetadataGroup uint64
}

// admitEngineCall checks that the primary can accept an engine call, and returns a snapshot of the replication
// progress at the call's start. Only this check may reject the call with CodeNotReady, because that code
// promises the client that nothing was executed.
func (u *uploader) admitEngineCall() (readBarrier, error) {
	u.mu.RLock()
	defer u.mu.RUnlock()
	if u.ctx.Err() != nil && errors.Is(context.Cause(u.ctx), errClosed) {
		return readBarrier{}, newDrainingError()
	}
	return readBarrier{u.lastStartedRound, u.lastMetadataGroup}, u.unavailableError(store.CodeNotReady)
}

func newDrainingError() error { return store.Errorf(store.CodeDraining, "the server is shutting down") }

// unavailableError returns an error with the given code if the uploader has stopped or the bucket is in an
// outage, and nil otherwise. The caller must hold u.mu.
func (u *uploader) unavailableError(code store.Code) error {
	switch {
	case u.ctx.Err() != nil:
		return &store.Error{
			Code:   code,
			Detail: "this server does not write to the bucket any more",
			Err:    context.Cause(u.ctx),
		}
	case u.outage:
		detail := cmp.Or(describeCredentialsError(u.outageCause()), "the bucket with the second copy does not answer")
		return &store.Error{Code: code, Detail: detail}
	}
	return nil
}

// awaitCondition blocks until condition, which is called with u.mu read-locked, returns true. It returns an
// error if ctx ends, the uploader stops, or the bucket is in an outage.
func (u *uploader) awaitCondition(ctx context.Context, condition func() bool) error {
	for {
		u.mu.RLock()
		done := condition()
		changed := u.changed
		err := u.unavailableError(store.CodeCommitTimeout)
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

// awaitReplication blocks until the result of an engine call is safe to show to a client. err is the call's
// error, which is returned unless the wait itself fails. It waits for two things:
//   - All local commits so far are in the bucket, because the result may depend on any of them.
//   - An upload or fencing check that started after the call began has succeeded, which proves that this server
//     was still the primary. Otherwise, a fenced primary could return stale results.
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

	failure := u.awaitCondition(ctx, func() bool {
		return u.lastReplicatedGroup >= group && u.lastSucceededRound > barrier.lastStartedRound
	})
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

// isCanceledOrDraining reports whether err comes from an ended context or from a shutdown. Such an error
// reveals nothing about stored data, so it need not wait for replication.
func isCanceledOrDraining(err error) bool {
	if refusal, ok := errors.AsType[*store.Error](err); ok {
		return refusal.Code == store.CodeDraining
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// noOffsetLimit is the visible end offset for a read that saw only replicated records, so that nothing has to
// be dropped from its result.
const noOffsetLimit = 1<<63 - 1

// awaitVisibleEndOffset returns the offset at which the result of a read must be truncated to hide unreplicated
// records. It normally returns at once, because replicated records stay valid even after a failover.
//
// It waits for replication in the cases that truncation cannot handle:
//   - The read has failed (err is not nil).
//   - The read may have seen an unreplicated topic change, trim or erasure.
//   - The read starts beyond the replicated offset.
func (u *uploader) awaitVisibleEndOffset(
	ctx context.Context, barrier readBarrier, p store.Partition, offset int64, err error,
) (int64, error) {
	if err != nil {
		return 0, u.awaitReplication(ctx, barrier, err)
	}

	u.mu.RLock()
	end, behind := u.replicatedEnds[p.Topic][p.Number]
	group := u.lastLocalGroup
	metadataReplicated := u.isMetadataReplicated(barrier)
	u.mu.RUnlock()

	switch {
	case !metadataReplicated || behind && offset > end:
		return noOffsetLimit, u.awaitCondition(ctx, func() bool { return u.lastReplicatedGroup >= group })
	case behind:
		return end, nil
	}
	return noOffsetLimit, nil
}

// isMetadataReplicated reports whether all topic changes and record deletions are in the bucket, and no new one
// was made since barrier was taken. The caller must hold u.mu.
func (u *uploader) isMetadataReplicated(barrier readBarrier) bool {
	return u.lastMetadataGroup == barrier.lastMetadataGroup && u.lastMetadataGroup <= u.lastReplicatedGroup
}

// awaitNewRecordsReplicated is called when a long poll has seen new local records, and blocks until some of
// them are replicated and so visible to readers. offsets holds the reader's offsets in consecutive partitions,
// starting with from.
func (u *uploader) awaitNewRecordsReplicated(
	ctx context.Context, barrier readBarrier, from store.Partition, offsets []int64,
) error {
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
