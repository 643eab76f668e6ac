package push

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// queuedResend stands in a worker's line until it gets a place.
type queuedResend struct {
	w         *Worker
	partition int
	granted   chan permit // has room for one
	waiting   bool
}

func (r *queuedResend) tryStart(now time.Time, _ bool) bool {
	if !r.w.partitionAllowsRequest(r.partition) {
		return false
	}
	r.granted <- r.w.acquirePermit(now, r.partition, false)
	r.waiting = false
	return true
}

func (r *queuedResend) staysInRunQueue(time.Time) bool { return r.waiting }

// Resend makes one attempt to send a record, out of order and without moving a position. It first waits until the
// concurrency and the rate allow another request. An empty id stands for the one that the record has in every attempt.
// OnAttempt is told of it too.
func (w *Worker) Resend(ctx context.Context, t *Target, r *Record, id string) Attempt {
	a, err := w.resend(ctx, t, r.Partition, func(*Target) (*Record, string, error) { return r, id, nil })
	if err != nil {
		return Attempt{At: time.Now(), ID: cmp.Or(id, w.opts.webhookID(r)), Partition: r.Partition, Offset: r.Offset, Error: pushStoppedMessage}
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
	stop := context.AfterFunc(w.requestCtx, cancel) //nolint:contextcheck // closing the worker ends it too
	defer stop()
	p, current, err := w.awaitPermit(ctx, partition, t == nil)
	if err != nil {
		return nil, err
	}
	defer func() { w.finishResend(p, a) }()
	pass, err := w.acquireGlobalPermit(ctx)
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
	request, _ := w.limiter.admitRequest(time.Now(), time.Now())
	w.mu.Unlock()
	a = new(w.opts.Client.post(ctx, t, &w.opts.Name, r, cmp.Or(id, w.opts.webhookID(r))))
	a.requestNumber = request
	return a, nil
}

// awaitPermit waits in the line, and returns a place and the worker's target. With needsTarget, a pause ends the wait.
func (w *Worker) awaitPermit(ctx context.Context, partition int, needsTarget bool) (permit, *Target, error) {
	for ctx.Err() == nil {
		r := &queuedResend{w: w, partition: partition, granted: make(chan permit, 1), waiting: true}
		w.mu.Lock()
		cfg, closed := w.config, w.closed
		if closed || needsTarget && cfg.target == nil {
			w.mu.Unlock()
			return permit{}, nil, store.Errorf(store.CodePushPaused, "the push %q of topic %q has been paused or stopped", w.opts.Consumer, w.opts.Topic)
		}
		w.runQueue = append(w.runQueue, r)
		w.schedule()
		w.mu.Unlock()
		select {
		case granted := <-r.granted:
			return granted, cfg.target, nil
		case <-ctx.Done():
		case <-cfg.ctx.Done():
		}
		w.cancelQueuedResend(r)
	}
	return permit{}, nil, ctx.Err()
}

// cancelQueuedResend takes a resend out of the line, or gives back the place that it has just got.
func (w *Worker) cancelQueuedResend(r *queuedResend) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.waiting {
		w.runQueue = slices.DeleteFunc(w.runQueue, func(s runnable) bool { return s == r })
	} else {
		w.releasePermit(<-r.granted, false)
		w.schedule()
	}
}

// finishResend takes in a resend's attempt, which may be nil, and gives its place back.
func (w *Worker) finishResend(p permit, a *Attempt) {
	if a != nil {
		w.reportAttempt(a)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if a != nil {
		w.recordAttempt(a, nil, false)
	}
	w.releasePermit(p, a != nil)
	w.schedule()
}
