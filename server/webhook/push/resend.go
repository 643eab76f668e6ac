package push

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// queuedResend is a manual redelivery that is waiting in the worker's run queue for a concurrency permit.
type queuedResend struct {
	w         *Worker
	partition int
	granted   chan permit // receives the concurrency permit; buffered so that the scheduler never blocks
	waiting   bool
}

func (r *queuedResend) tryStartRequest(now time.Time, _ bool) bool {
	if !r.w.partitionAllowsRequest(r.partition) {
		return false
	}
	r.granted <- r.w.acquireRequestPermit(now, r.partition, false)
	r.waiting = false
	return true
}

func (r *queuedResend) shouldRequeue(time.Time) bool { return r.waiting }

// Resend makes one attempt to deliver a record, outside the normal order and without changing the consumer's
// position. It first waits until the concurrency and rate limits allow another request. An empty id selects the
// record's usual webhook ID. The attempt is also reported to [Options.OnAttempt].
func (w *Worker) Resend(ctx context.Context, t *Target, r *Record, id string) Attempt {
	a, err := w.resend(ctx, t, r.Partition, func(*Target) (*Record, string, error) { return r, id, nil })
	if err != nil {
		return Attempt{
			At:        time.Now(),
			ID:        cmp.Or(id, w.opts.webhookID(r)),
			Partition: r.Partition,
			Offset:    r.Offset,
			Error:     pushStoppedMessage,
		}
	}
	return *a
}

// ResendFound redelivers one record to the worker's current target. Unlike [Worker.Resend], it calls find to
// load the record only after waiting for the concurrency and rate limits, so a record that is erased during the
// wait is not sent. If find returns no record, nothing is sent and the attempt is nil. Once the request to the
// target has begun, it finishes even if ctx is cancelled.
func (w *Worker) ResendFound(
	ctx context.Context, partition int, find func(*Target) (r *Record, id string, err error),
) (*Attempt, error) {
	return w.resend(ctx, nil, partition, find)
}

// resend waits for a concurrency permit, loads a record with find, and makes one attempt to deliver it. A nil t
// selects the worker's current target.
func (w *Worker) resend(
	ctx context.Context, t *Target, partition int, find func(*Target) (*Record, string, error),
) (a *Attempt, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(w.requestCtx, cancel) //nolint:contextcheck // closing the worker must cancel the resend
	defer stop()

	p, current, err := w.awaitPermit(ctx, partition, t == nil)
	if err != nil {
		return nil, err
	}
	defer func() { w.finishResend(p, a) }()

	pass, err := w.acquireGlobalRequestPermit(ctx)
	if err != nil {
		return nil, err
	}
	defer pass.Leave()

	t = cmp.Or(t, current)
	r, id, err := find(t)
	if r == nil || err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	// The target may accept the record although the caller has gone, so only closing the worker ends the request.
	posting, cancelPosting := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelPosting()
	stopPosting := context.AfterFunc(w.requestCtx, cancelPosting) //nolint:contextcheck // as above
	defer stopPosting()

	w.mu.Lock()
	request, _ := w.limiter.admitRequest(time.Now(), time.Now())
	w.mu.Unlock()
	a = new(w.opts.Client.post(posting, t, &w.opts.Name, r, cmp.Or(id, w.opts.webhookID(r))))
	a.requestNumber = request
	return a, nil
}

// awaitPermit waits in the run queue for a concurrency permit, and returns it with the worker's current target.
// It fails if the worker is closed, or if needsTarget is set and the push subscription is paused.
func (w *Worker) awaitPermit(ctx context.Context, partition int, needsTarget bool) (permit, *Target, error) {
	for ctx.Err() == nil {
		r := &queuedResend{w: w, partition: partition, granted: make(chan permit, 1), waiting: true}
		w.mu.Lock()
		cfg, closed := w.config, w.closed
		if closed || needsTarget && cfg.target == nil {
			w.mu.Unlock()
			return permit{}, nil, store.Errorf(store.CodePushPaused,
				"the push %q of topic %q has been paused or stopped", w.opts.Consumer, w.opts.Topic)
		}
		w.runQueue = append(w.runQueue, r)
		w.scheduleRequests()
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

// cancelQueuedResend removes a resend from the run queue, or releases its concurrency permit if one has just
// been granted.
func (w *Worker) cancelQueuedResend(r *queuedResend) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.waiting {
		w.runQueue = slices.DeleteFunc(w.runQueue, func(s runnable) bool { return s == r })
	} else {
		w.releaseRequestPermit(<-r.granted, false)
		w.scheduleRequests()
	}
}

// finishResend reports the result of a manual redelivery, and releases its concurrency permit. The attempt is
// nil if no request was sent.
func (w *Worker) finishResend(p permit, a *Attempt) {
	if a != nil {
		w.reportAttempt(a)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if a != nil {
		w.recordAttempt(a, nil, false)
	}
	w.releaseRequestPermit(p, a != nil)
	w.scheduleRequests()
}
