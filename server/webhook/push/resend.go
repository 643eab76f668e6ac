package push

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// resend stands in a worker's line until it gets a place.
type resend struct {
	w         *Worker
	partition int
	granted   chan takenPlace // has room for one
	waits     bool
}

func (r *resend) start(now time.Time, _ bool) bool {
	if !r.w.isFree(r.partition) {
		return false
	}
	r.granted <- r.w.take(now, r.partition, false)
	r.waits = false
	return true
}

func (r *resend) staysInLine(time.Time) bool { return r.waits }

// Resend makes one attempt to send a record, out of order and without moving a position. It first waits until the
// concurrency and the rate allow another request. An empty id stands for the one that the record has in every attempt.
// OnAttempt is told of it too.
func (w *Worker) Resend(ctx context.Context, t *Target, r *Record, id string) Attempt {
	a, err := w.resend(ctx, t, r.Partition, func(*Target) (*Record, string, error) { return r, id, nil })
	if err != nil {
		return Attempt{At: time.Now(), ID: cmp.Or(id, w.o.id(r)), Partition: r.Partition, Offset: r.Offset, Error: stoppedText}
	}
	return *a
}

// ResendFound is like [Worker.Resend], for a record of a partition that find reads once the wait is over. So a record
// that is erased meanwhile is not sent. The target is the one that the worker has then. If find returns no record, there
// is no attempt.
func (w *Worker) ResendFound(ctx context.Context, partition int, find func(*Target) (r *Record, id string, err error)) (*Attempt, error) {
	return w.resend(ctx, nil, partition, find)
}

// resend sends to the worker's own target if t is nil.
func (w *Worker) resend(ctx context.Context, t *Target, partition int, find func(*Target) (*Record, string, error)) (a *Attempt, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(w.sending, cancel) //nolint:contextcheck // closing the worker ends it too
	defer stop()
	p, current, err := w.awaitPlace(ctx, partition, t == nil)
	if err != nil {
		return nil, err
	}
	defer func() { w.endResend(p, a) }()
	pass, err := w.enterGate(ctx)
	if err != nil {
		return nil, err
	}
	defer pass.Leave()
	t = cmp.Or(t, current)
	r, id, err := find(t)
	if r == nil || err != nil {
		return nil, err
	}
	w.mu.Lock()
	request, _ := w.limit.send(time.Now(), time.Now())
	w.mu.Unlock()
	a = new(w.o.Client.post(ctx, t, &w.o.Name, r, cmp.Or(id, w.o.id(r))))
	a.request = request
	return a, nil
}

// awaitPlace waits in the line, and returns a place and the worker's target. With needsTarget, a pause ends the wait.
func (w *Worker) awaitPlace(ctx context.Context, partition int, needsTarget bool) (takenPlace, *Target, error) {
	for ctx.Err() == nil {
		r := &resend{w: w, partition: partition, granted: make(chan takenPlace, 1), waits: true}
		w.mu.Lock()
		p, closed := w.plan, w.closed
		if closed || needsTarget && p.target == nil {
			w.mu.Unlock()
			return takenPlace{}, nil, store.Errorf(store.CodePushPaused, "the push %q of topic %q has been paused or stopped", w.o.Consumer, w.o.Topic)
		}
		w.line = append(w.line, r)
		w.schedule()
		w.mu.Unlock()
		select {
		case granted := <-r.granted:
			return granted, p.target, nil
		case <-ctx.Done():
		case <-p.ctx.Done():
		}
		w.leaveLine(r)
	}
	return takenPlace{}, nil, ctx.Err()
}

// leaveLine takes a resend out of the line, or gives back the place that it has just got.
func (w *Worker) leaveLine(r *resend) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.waits {
		w.line = slices.DeleteFunc(w.line, func(s starter) bool { return s == r })
	} else {
		w.leave(<-r.granted, false)
		w.schedule()
	}
}

// endResend takes in a resend's attempt, which may be nil, and gives its place back.
func (w *Worker) endResend(p takenPlace, a *Attempt) {
	if a != nil {
		w.tell(a)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if a != nil {
		w.learn(a, nil, false)
	}
	w.leave(p, a != nil)
	w.schedule()
}
