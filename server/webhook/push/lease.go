package push

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// commitDelay is how long progress is gathered for one commit.
	commitDelay = 200 * time.Millisecond
	// renewEvery is the longest time between two commits.
	renewEvery = 4 * time.Second
	// trustFor is how long after a commit has begun its lease is relied on.
	trustFor = LeaseTime / 3
)

// lease keeps a partition claimed, and commits the progress in it.
type lease struct {
	store.Lease
	worker *Worker
	held   context.Context //nolint:containedctx // ends when the lease is known to be lost
	lose   context.CancelFunc

	next  atomic.Int64  // the first record that is not done
	moved chan struct{} // next has changed
	// renewed is when the last commit began, by the wall clock, which also counts the time that a laptop sleeps.
	// 0: that commit has failed.
	renewed atomic.Int64

	mu        sync.Mutex // held during a commit, so that positions never go back
	committed int64
}

func newLease(w *Worker, granted store.Lease) *lease {
	l := &lease{Lease: granted, worker: w, moved: make(chan struct{}, 1), committed: granted.NextOffset - granted.Trimmed}
	l.held, l.lose = context.WithCancel(context.Background())
	l.next.Store(granted.NextOffset)
	l.renewed.Store(time.Now().UnixMilli())
	return l
}

func (l *lease) progress(next int64) {
	l.next.Store(next)
	select {
	case l.moved <- struct{}{}:
	default:
	}
}

// doubtful reports whether another worker may have the partition by now. No request may start then.
func (l *lease) doubtful() bool { return time.Since(time.UnixMilli(l.renewed.Load())) > trustFor }

// renew commits in the background, soon after any progress and regularly without it.
func (l *lease) renew() (stop func()) {
	ctx, cancel := context.WithCancel(l.held)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-l.moved:
				sleep(ctx, commitDelay)
			case <-time.After(renewEvery):
			case <-ctx.Done():
			}
			if ctx.Err() != nil {
				return
			}
			_ = l.commit(nil) //nolint:contextcheck // it must also work after ctx has ended; a failure makes the lease doubtful
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// commit commits the progress. With a dead letter, it also commits past the next record, which that replaces.
func (l *lease) commit(d *DeadLetter) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	began, next := time.Now(), l.next.Load()
	if d != nil {
		next++
	}
	err := l.worker.o.Log.Commit(ctx, l.Lease, next, d)
	switch code := store.CodeOf(err); {
	case err == nil:
		l.committed = next
		l.renewed.Store(began.UnixMilli())
		if d != nil {
			l.worker.forgetUnlessAt(l.Partition, next)
			l.next.Store(next)
		}
	case code == store.CodeConsumerFenced, code == store.CodeOffsetBehind, code == store.CodeUnknownConsumer:
		l.lose()
		return err
	case d != nil: // the dead-letter topic may be at fault, which a commit without it will show
		l.renewed.Store(0)
		return err
	case code == store.CodeUnknownTopic, code == store.CodeForbidden, code == store.CodeOffsetOutOfRange, code == store.CodeConsumerPushed:
		l.lose()
	default:
		l.renewed.Store(0)
	}
	l.worker.report(err)
	return err
}
