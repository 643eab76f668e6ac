package push

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

const (
	// turnTime is how long a lane may keep starting requests before it lets others have its place at the gate.
	turnTime = 250 * time.Millisecond
	// linger is how long a lane waits at the end of its partition. A record that comes meanwhile needs no claim.
	linger = 2 * time.Second
	// serialTime is how long a serial worker stays with one partition.
	serialTime = time.Second
)

// lane sends the records of one partition while it has the lease.
type lane struct {
	*lease
	w      *Worker
	member string
	before *lane         // that had the partition, and may still have a request under way
	ended  chan struct{} // closed when it sends nothing more and has given the lease back
	until  time.Time     // when a serial worker moves on
}

func (w *Worker) newLane(member string, granted store.Lease) *lane {
	l := &lane{lease: newLease(w, granted), w: w, member: member, ended: make(chan struct{})}
	if w.o.Serial {
		l.until = time.Now().Add(serialTime)
	}
	w.noteTrimmed(granted.Partition, granted.NextOffset-granted.Trimmed, granted.NextOffset)
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.before = w.lanes[granted.Partition]; l.before != nil {
		l.before.lose() // somebody has set the position, or its lease has run out
	}
	w.members[member], w.lanes[granted.Partition] = l, l
	return l
}

func (l *lane) run() {
	stopRenewing := l.renew()
	if l.before != nil {
		<-l.before.ended
		l.before = nil
	}
	for l.step() && (l.until.IsZero() || time.Now().Before(l.until)) {
	}
	stopRenewing()
	l.finish()

	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	delete(l.w.members, l.member)
	if l.w.lanes[l.Partition] == l {
		delete(l.w.lanes, l.Partition)
	}
	close(l.ended)
}

// finish commits what is left and gives the lease back. While the log is away it keeps trying: otherwise the push
// would afterwards wait until its own lease has run out, and then send the last records again.
func (l *lane) finish() {
	for deadline := time.Now().Add(LeaseTime); ; {
		if l.held.Err() == nil && l.next.Load() > l.committed {
			_ = l.commit(nil) // otherwise the records are sent again
		}
		err := l.w.release(l.member)
		p, closed := l.w.current()
		if err == nil || closed || l.w.o.Serial || time.Now().After(deadline) { // a serial worker's next claim releases it
			break
		}
		sleep(p.ctx, afterError)
	}
	if l.held.Err() != nil {
		l.w.forgetUnlessAt(l.Partition, -1) // the partition may be anywhere now
	}
	l.lose()
}

// step sends some records or waits, and reports whether the lane goes on.
func (l *lane) step() bool {
	p, _ := l.w.current()
	if p.target == nil || l.held.Err() != nil {
		return false
	}
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	stop := context.AfterFunc(l.held, cancel)
	defer stop()

	if wait := time.Until(l.w.failure(l.Partition, l.next.Load()).RetryAt); wait > 0 {
		if !l.until.IsZero() {
			wait = min(wait, time.Until(l.until))
		}
		sleep(ctx, wait)
		return true
	}
	if l.doubtful() && l.commit(nil) != nil {
		sleep(ctx, afterError)
		return true
	}
	atEnd, err := l.turn(ctx, p)
	if e, ok := errors.AsType[*store.Error](err); ok && e.Code == store.CodeRecordsTrimmed && e.Bounds != nil {
		l.w.noteTrimmed(l.Partition, l.next.Load(), e.Bounds.Earliest)
		l.advance(e.Bounds.Earliest)
		return true
	}
	switch {
	case ctx.Err() != nil:
		return true
	case err != nil:
		l.w.report(err)
		sleep(ctx, afterError)
		return false // a new claim finds out what has become of the partition
	case !atEnd:
		return true
	case !l.until.IsZero():
		return false
	}
	waiting, cancel := context.WithTimeout(ctx, linger)
	defer cancel()
	return l.w.o.Log.Wait(waiting, l.Partition, l.next.Load()) == nil
}

// turn takes a place at the gate, and sends records until one fails or its time is over. Only lanes with a
// place have records in memory.
func (l *lane) turn(ctx context.Context, p *plan) (atEnd bool, err error) {
	pass, err := l.w.o.Gate.Enter(ctx, l.w.o.TopicID+"/"+l.w.o.Consumer, 1)
	if err != nil {
		return false, err
	}
	defer pass.Leave()
	from := l.next.Load()
	page, release, err := l.read(ctx, p.target, from)
	if err != nil {
		return false, err
	}
	defer release()
	if page.Bounds.TopicID != "" && page.Bounds.TopicID != l.w.o.TopicID {
		return false, store.UnknownTopic(l.w.o.Topic) // it was deleted, and another one has its name
	}
	began := time.Now()
	all, err := pages.Each(&page, from, func(stored *pages.Record) bool {
		r := NewRecord(stored.Record, l.Partition, stored.Offset, stored.AppendedAt)
		l.advance(r.Offset) // not every offset has a record
		if p.target.filter.matches(r) && (p.ctx.Err() != nil || l.held.Err() != nil || l.doubtful() || !l.send(p, r)) {
			return false
		}
		l.advance(r.Offset + 1)
		return time.Since(began) < turnTime
	})
	if all {
		l.advance(page.End(from))
	}
	return all && page.End(from) == from, err
}

// read returns a page of records, which counts against the log's memory until release is called.
func (l *lane) read(ctx context.Context, t *Target, offset int64) (page store.Records, release func(), err error) {
	if log, counts := l.w.o.Log.(CountingLog); counts {
		return log.ReadCounted(ctx, t.url.String(), l.Partition, offset)
	}
	page, err = l.w.o.Log.Read(ctx, l.Partition, offset)
	return page, func() {}, err
}

// send makes one attempt, and reports whether the record is done.
func (l *lane) send(p *plan, r *Record) (done bool) {
	w, t := l.w, p.target
	a := w.post(w.sending, t, r, w.o.id(r))
	defer w.o.OnAttempt(&a)
	if a.Delivered() {
		return true
	}
	f := w.failure(r.Partition, r.Offset)
	f.add(&a)
	if a.counts() && f.counted >= t.MaxAttempts {
		a.GivenUp = l.giveUp(t, r, &a)
	}
	if !a.GivenUp {
		w.schedule(p, f, &a)
	}
	return a.GivenUp
}

// giveUp skips a record or makes it a dead letter, if the target says so, and reports whether it has.
func (l *lane) giveUp(t *Target, r *Record, last *Attempt) bool {
	if !t.Skip && t.DeadLetterTopic == "" {
		return false
	}
	closed := last.unanswered == causeClosed
	if closed && l.w.gaveUpOnClosed.Swap(true) {
		return false
	}
	done := t.Skip || l.bury(t.DeadLetterTopic, r, last)
	if closed && !done {
		l.w.gaveUpOnClosed.Store(false)
	}
	return done
}

// bury stores a record as a dead letter and commits past it. If that fails, it notes the reason in the attempt.
func (l *lane) bury(topic string, r *Record, a *Attempt) bool {
	err := l.commit(&DeadLetter{
		Topic: topic, Record: l.w.o.deadLetter(r, a),
		// With the generation, a record that is replayed and fails again is not taken for a retry. The webhook-id would
		// not do: two records of one event share it, and the second would get no letter.
		IdempotencyKey: fmt.Sprintf("%s.%d", l.w.o.recordID(r), l.Generation),
	})
	if err != nil {
		reason := string(store.CodeOf(err))
		if e, ok := errors.AsType[*store.Error](err); ok {
			reason += ": " + e.Detail
		}
		a.Error = "the dead letter was not stored: " + reason
	}
	return err == nil
}

// advance notes that the records before an offset are done.
func (l *lane) advance(next int64) {
	if next > l.next.Load() {
		l.w.forgetUnlessAt(l.Partition, next)
		l.progress(next)
	}
}
