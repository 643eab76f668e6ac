package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/offsets"
)

const (
	// commitDelay is how long progress is gathered for a commit that nothing waits for.
	commitDelay = 100 * time.Millisecond
	// claimsFirstTime is how long such a commit, if it is slow, gives way to claims that keep bringing partitions. On Kafka
	// the writes of a consumer stand in one line, so a worker would otherwise need twice as long to get its partitions.
	claimsFirstTime = 800 * time.Millisecond
	// manyRangesDelay is the time between such commits while a position has more than [offsets.MaxRanges] ranges, because the
	// server writes them all each time.
	manyRangesDelay = 4 * time.Second
	// slowCommit is the time from which a commit counts as slow.
	slowCommit = 20 * time.Millisecond
	// adoptTime is how long an overdue lease that was fenced waits for the worker's own claim; see worker.adopt.
	adoptTime = time.Second
)

// commits is the part of a worker that stores progress and renews leases.
type commits struct {
	underWay    int // requests
	lastEnded   time.Time
	lastTook    time.Duration
	slowInARow  int
	unsupported bool // the server has no transactions
}

func (c *commits) noteTime(took time.Duration) {
	c.lastTook, c.slowInARow = took, c.slowInARow+1
	if took < slowCommit {
		c.slowInARow = 0
	}
}

// commit is one lease's part of a request.
type commit struct {
	*lease
	at      progress
	request openapi.CommitRequest
	// settles says that work waits for this commit, so it is tried until it succeeds, and its failure ends the run.
	settles bool
}

// commitIfDue starts a commit if any lease needs one. It takes along all others that have progress or will soon need a
// renewal, so renewals cost a busy worker no writes.
func (w *worker) commitIfDue() {
	due := false
	for _, l := range w.leases {
		l.awaited = l.awaited && l.dirty
		due = w.mayCommit(l) && w.isDue(l) || due
	}
	if !due {
		return
	}
	var list []commit
	for _, l := range w.leases {
		if w.mayCommit(l) && (w.isDue(l) || l.dirty && !l.manyRanges || w.now.Sub(l.renewed) > w.Lease/6) {
			list = append(list, w.beginCommit(l))
		}
	}
	if len(list) > 1 && !w.unsupported {
		w.commitTogether(list)
	} else {
		w.commitEach(list)
	}
}

func (w *worker) mayCommit(l *lease) bool {
	return !l.committing && (settles(l) && !l.doubted || w.reached(l.notBefore))
}

// settles reports whether work waits for the lease's next commit.
func settles(l *lease) bool { return l.dirty && (l.awaited || l.returning && l.calls == 0) }

// isDue reports whether a lease needs a commit now. Only a renewal does not wait for the commit that is under way.
func (w *worker) isDue(l *lease) bool {
	switch {
	case w.reached(l.renewed.Add(w.Lease / 3)):
		return true
	case w.underWay > 0 || !l.dirty:
		return false
	case settles(l):
		return true
	case l.manyRanges:
		return w.reached(l.renewed.Add(manyRangesDelay))
	}
	claimsFirst := w.claiming > 0 && w.gaining() && !w.reached(l.dirtySince.Add(claimsFirstTime))
	return !claimsFirst && w.reached(l.dirtySince.Add(commitDelay)) && w.reached(w.lastEnded.Add(commitDelay))
}

func (w *worker) beginCommit(l *lease) commit {
	c := commit{lease: l, at: l.progress(), settles: settles(l)}
	c.request = openapi.CommitRequest{NextOffset: c.at.next, Generation: new(l.generation), Done: c.at.done.ChangedSince(l.stored.done).String()}
	l.committing, l.dirty, l.awaited = true, false, false
	w.reportTrimmed(l)
	return c
}

// commitTogether tries once to store several commits in one transaction. If that fails, each is made by itself, which shows
// whose lease is lost.
func (w *worker) commitTogether(list []commit) {
	var q openapi.TransactionRequest
	for _, c := range list {
		part := w.commitOf(c.lease, c.at.next)
		part.Done = c.request.Done
		q.Commits = append(q.Commits, part)
	}
	w.underWay++
	w.spawn(func() func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(w.starting), w.Lease/6) // an answer that never comes must not outlast the leases
		defer cancel()
		began := time.Now()
		_, err := w.client.Transaction(ctx, "", q)
		return func() {
			if w.underWay--; err != nil {
				w.unsupported = errors.Is(err, producer.CodeUnsupported)
				w.commitEach(list)
				return
			}
			w.noteTime(time.Since(began))
			for _, c := range list {
				w.endCommit(c, nil)
			}
		}
	})
}

// commitOf returns a lease's part of a transaction.
func (w *worker) commitOf(l *lease, next int64) openapi.TransactionCommit {
	return openapi.TransactionCommit{
		Topic: w.Topic, Consumer: w.Name, Partition: int64(l.partition), NextOffset: next, Generation: l.generation,
	}
}

func (w *worker) commitEach(list []commit) {
	for _, c := range list {
		w.underWay++
		w.spawn(func() func() {
			began := time.Now()
			err := w.commitAlone(&c)
			return func() {
				w.underWay--
				w.noteTime(time.Since(began))
				if err != nil && !c.settles {
					c.notBefore = began.Add(w.Lease / 3)
				}
				w.endCommit(c, err)
			}
		})
	}
}

// commitAlone makes one commit. A server may have no room for the ranges; the position alone still renews the lease, and
// loses no record.
func (w *worker) commitAlone(c *commit) error {
	try := func(ctx context.Context) error {
		_, err := w.client.CommitPosition(ctx, w.Topic, w.Name, c.partition, c.request)
		if c.request.Done != "" && refused(err) && !lost(err) && !replaced(err) {
			c.request.Done, c.at.done = "", offsets.Set{}
			_, err = w.client.CommitPosition(ctx, w.Topic, w.Name, c.partition, c.request)
		}
		return err
	}
	if c.settles {
		return w.settle(try)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.starting), w.Lease/3) // an answer that never comes must not outlast the lease
	defer cancel()
	return producer.Retry(ctx, func() error { return try(ctx) })
}

// settle tries a write until it succeeds, or for a lease's time once the worker has stopped: what is done is done. Before
// that, it may take longer than the lease. It counts until another worker has the partition, and without it, the records
// come again.
func (w *worker) settle(try func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.starting))
	defer cancel()
	stop := context.AfterFunc(w.starting, func() { time.AfterFunc(w.Lease, cancel) })
	defer stop()
	return w.Retry(ctx, func() error { return try(ctx) })
}

// endCommit takes in the result of a commit.
func (w *worker) endCommit(c commit, err error) {
	l := c.lease
	l.committing, w.lastEnded = false, time.Now()
	overtaken := l.transacting || l.stored.next > c.at.next
	switch {
	case l.ended:
	case *c.request.Generation != l.generation: // it was adopted meanwhile
		l.notBefore = time.Time{}
	case err == nil:
		if l.renewed, l.doubted = w.lastEnded, false; c.at.next >= l.stored.next {
			l.confirm(c.at)
		}
	case errors.Is(err, producer.CodeOffsetBehind) && overtaken:
	case lost(err) && w.overdue(l) && w.claiming > 0 && !l.doubted:
		l.doubted, l.notBefore, l.awaited = true, w.lastEnded.Add(adoptTime), c.settles
		l.touch()
	case lost(err), replaced(err):
		w.lose(l, err)
	case c.settles: // going on would do the same records again without telling anybody
		w.fail(&w.commitErr, w.unsettled(c, err))
		w.end(l, err)
	default:
		if l.returning = l.returning || refused(err); l.progress() != l.stored {
			l.touch() // if the last commit is refused too, the run ends with that error
		}
	}
}

// unsettled returns the error for a commit that was given up.
func (w *worker) unsettled(c commit, err error) error {
	if errors.Is(err, context.Canceled) {
		err = errors.New("the worker was stopped before it could commit them") // not just the end of ctx, which is how workers are stopped
	}
	what := "the records since the last commit"
	if w.Concurrency <= 1 {
		what = fmt.Sprintf("the last %d records", c.at.next-c.stored.next)
	}
	return fmt.Errorf("partition %d: %s may come again: %w", c.partition, what, err)
}
