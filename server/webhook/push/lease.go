package push

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

const (
	// commitDelay is how long progress is gathered for one commit.
	commitDelay = 200 * time.Millisecond
	// claimsFirstFor is how long a commit lets the worker's claims go first.
	claimsFirstFor = 2 * time.Second
	// renewEvery is the longest time between two commits.
	renewEvery = 4 * time.Second
	// trustFor is how long after a commit has begun its lease is relied on. The other half is for the requests under way.
	trustFor = LeaseTime / 2
)

// progress is the first offset that is not done, and the later ones that are.
type progress struct {
	next int64
	done offsets.Set
}

// has reports whether an offset is done.
func (p progress) has(offset int64) bool { return offset < p.next || p.done.Contains(offset) }

// lease is the part of a lane that keeps its partition claimed, and commits the progress in it.
type lease struct {
	store.Lease
	held context.Context //nolint:containedctx // ends when the lease is known to be lost
	lose context.CancelFunc

	// These wake the committer.
	moved, lettersDue chan struct{}
	// renewed is when the last commit began, by the wall clock, which also counts the time that a laptop sleeps.
	// 0: that commit has failed.
	renewed atomic.Int64

	// committed belongs to the committer, and after its end to the lane's own goroutine. No other goroutine commits, so
	// positions never go back.
	committed progress
}

// begin starts a lane's lease.
func (l *lane) begin(granted store.Lease) {
	l.Lease, l.moved, l.lettersDue = granted, make(chan struct{}, 1), make(chan struct{}, 1)
	l.committed.next = granted.NextOffset - granted.Trimmed
	if !l.inOrder {
		l.committed.done = granted.Done
	}
	l.held, l.lose = context.WithCancel(context.Background())
	l.renewed.Store(time.Now().UnixMilli())
}

// doubtful reports whether another worker may have the partition by now. No request may start then.
func (l *lease) doubtful() bool { return time.Since(time.UnixMilli(l.renewed.Load())) > trustFor }

// doubt makes the lease doubtful until a commit succeeds.
func (l *lease) doubt() { l.renewed.Store(0) }

// progress returns what the lane can commit. It also forgets the failures of records that are done, and tells of those
// that were trimmed.
//
// A lane that is in order commits no ranges: it has only those that are stored already, and its log may be too old to
// know them.
func (l *lane) progress() progress {
	l.w.mu.Lock()
	p := progress{next: l.window.Position()}
	if !l.inOrder {
		p.next, p.done = l.window.Progress()
	}
	l.w.forgetDone(l.Partition, p)
	trimmed := l.trimmed
	l.trimmed = 0
	l.w.mu.Unlock()
	l.w.tellTrimmed(l.Partition, trimmed)
	return p
}

// startCommitter starts the committer, which commits soon after any progress and regularly without it.
func (l *lane) startCommitter() (stop func()) {
	ctx, cancel := context.WithCancel(l.held)
	var running sync.WaitGroup
	running.Go(func() { l.keepCommitting(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// keepCommitting is the committer. The engine writes all ranges for each commit, and appends to other topics would wait for
// that. So with many ranges it commits only to renew the lease, and after other progress just looks out for a seek.
//
//nolint:contextcheck // a call must outlast ctx
func (l *lane) keepCommitting(ctx context.Context) {
	for renewAt := time.Now().Add(renewEvery); l.awaitCommit(ctx, renewAt); {
		if l.committed.done.Len() > offsets.MaxRanges && !l.doubtful() && time.Now().Before(renewAt) {
			l.checkLease()
			continue
		}
		_ = l.commit() // a failure makes the lease doubtful
		renewAt = time.Now().Add(renewEvery)
	}
}

// checkLease asks the log whether the lane still has its lease, and returns the stored progress if so. An error of a commit
// cannot always tell, because the letter of an erased record is refused as fenced too.
func (l *lane) checkLease() (stored progress) {
	ctx, cancel := l.w.callContext()
	defer cancel()
	positions, err := l.w.o.Log.Positions(ctx)
	if err != nil || l.Partition >= len(positions) {
		l.doubt()
		return progress{}
	}
	p := &positions[l.Partition]
	if p.Generation != 0 && p.Generation != l.Generation {
		l.lose()
		return progress{}
	}
	return progress{p.Next, p.Done}
}

// awaitCommit waits until the next commit is due, and stores dead letters meanwhile. It returns false when ctx ends.
func (l *lane) awaitCommit(ctx context.Context, renewAt time.Time) bool {
	due, moved := renewAt, l.moved
	if l.doubtful() {
		due, moved = time.Now().Add(afterError), nil
	}
	latest := due
	for ctx.Err() == nil && time.Now().Before(due) {
		timer := time.NewTimer(time.Until(due))
		select {
		case <-moved:
			moved, due, latest = nil, earlier(due, time.Now().Add(commitDelay)), earlier(due, time.Now().Add(claimsFirstFor))
		case <-l.lettersDue:
			l.storeLetters() //nolint:contextcheck // a commit outlasts the committer
		case <-timer.C:
			due = earlier(l.w.claimsFirstUntil(), latest)
		case <-ctx.Done():
		}
		timer.Stop()
	}
	return ctx.Err() == nil
}

// claimsFirstUntil returns until when commits should wait, because a claim has just brought a partition and the next may do
// so too. On Kafka, all writes of a consumer stand in one line, and new partitions would wait behind the others' commits.
func (w *Worker) claimsFirstUntil() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastGain.Add(2 * w.commitTook)
}

// commit commits the progress.
func (l *lane) commit() error {
	began, p := time.Now(), l.progress()
	news := progress{p.next, p.done.ChangedSince(l.committed.done)}
	err := l.write(news, nil)
	if !news.done.Empty() && refusesRanges(err) {
		p.done = l.committed.done // at worst, the other records are sent again
		err = l.write(progress{next: p.next}, nil)
	}
	switch code := store.CodeOf(err); {
	case err == nil:
		l.committed = p
		l.update(func() {
			l.renewed.Store(began.UnixMilli())
			l.w.commitTook = time.Since(began)
		})
	case code == store.CodeConsumerFenced, code == store.CodeOffsetBehind, code == store.CodeUnknownConsumer:
		l.lose()
		return err
	case code == store.CodeUnknownTopic, code == store.CodeForbidden, code == store.CodeOffsetOutOfRange, code == store.CodeConsumerPushed:
		l.lose()
	default:
		l.doubt()
	}
	l.w.report(err)
	return err
}

// refusesRanges reports whether a commit may have failed only because its ranges are too many or too large.
func refusesRanges(err error) bool {
	code := store.CodeOf(err)
	return code == store.CodeInvalidArgument || code == store.CodeTooLarge || code == store.CodeUnsupported
}

// write makes one call to the log. Only a [bulkLog] takes several letters.
func (l *lane) write(p progress, letters []DeadLetter) error {
	ctx, cancel := l.w.callContext()
	defer cancel()
	if log, ok := l.w.o.Log.(bulkLog); ok && len(letters) > 1 {
		return log.CommitLetters(ctx, l.Lease, p.next, p.done, letters)
	}
	var d *DeadLetter
	if len(letters) > 0 {
		d = &letters[0]
	}
	if log, ok := l.w.o.Log.(RangeLog); ok && !p.done.Empty() {
		return log.CommitDone(ctx, l.Lease, p.next, p.done, d)
	}
	return l.w.o.Log.Commit(ctx, l.Lease, p.next, d)
}
