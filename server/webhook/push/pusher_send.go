package push

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/store/fair"
)

const (
	// timeSlice is how long a send loop may keep starting requests before it yields its concurrency permit to
	// other partitions.
	timeSlice = 250 * time.Millisecond
	// breakerRequestInterval is the minimum time between a partition's requests while its circuit breaker is
	// open.
	breakerRequestInterval = time.Second
)

// sendTask identifies a record that has been chosen for delivery, and holds the concurrency permit for its
// request.
type sendTask struct {
	permit
	config *activeConfig
	offset int64
}

// isCircuitBreakerOpen reports whether the partition's circuit breaker is open, which limits it to one request per
// second. The caller must hold Worker.mu.
func (pp *partitionPusher) isCircuitBreakerOpen() bool {
	return !pp.inOrder && pp.window.IsBreakerOpen()
}

// wantsPermit reports whether the partition has a record that is ready to send, and so needs a concurrency
// permit. onStateChanged calls it again whenever the result may have changed. The caller must hold Worker.mu.
func (pp *partitionPusher) wantsPermit(now time.Time) bool {
	switch nextProbeAt := pp.lastStart.Add(breakerRequestInterval); {
	case !pp.isActive(), !pp.window.Ready(), len(pp.pendingDeadLetters) >= maxPendingDeadLetters:
	case pp.mayHaveExpired():
		notifyNonBlocking(pp.progressMade)
	case pp.isCircuitBreakerOpen() && now.Before(nextProbeAt):
		pp.wakeup.fireNoLaterThan(nextProbeAt)
	default:
		return true
	}
	return false
}

func (pp *partitionPusher) shouldRequeue(now time.Time) bool {
	pp.inRunQueue = pp.wantsPermit(now)
	return pp.inRunQueue
}

func (pp *partitionPusher) tryStartRequest(now time.Time, mayRetry bool) bool {
	t, ok := pp.takeNextSendTask(now, mayRetry)
	if ok {
		pp.sendLoops++
		pp.running.Go(func() { pp.sendLoop(t) })
	}
	return ok
}

// takeNextSendTask picks the partition's next record to send, and acquires a concurrency permit for it. The
// caller must hold Worker.mu, and must have checked Worker.mayStartRequest.
func (pp *partitionPusher) takeNextSendTask(now time.Time, mayRetry bool) (_ sendTask, ok bool) {
	for pp.wantsPermit(now) && pp.w.partitionAllowsRequest(pp.Partition) {
		offset, retry, ok := pp.window.Take(mayRetry)
		if !ok {
			break
		}

		// Drop the record if retention has deleted it. This is checked just before sending, and not as soon as
		// the deletion is noticed, so that records already in flight are not wrongly reported as lost.
		gone := offset < pp.earliestOffset
		if gone {
			pp.unreportedTrimmed++
			pp.finishRecord(offset, false)
			pp.fillInFlightWindow()
		}

		if pp.currentFetchUrgency() != needsNoRecords {
			notifyNonBlocking(pp.wakeReader)
		}
		if !gone {
			pp.lastStart = now
			return sendTask{pp.w.acquireRequestPermit(now, pp.Partition, retry), pp.config, offset}, true
		}
	}
	return sendTask{}, false
}

// sendLoop acquires a permit for outgoing requests, and delivers the partition's records one by one. After
// timeSlice it releases the permit, so that other partitions can send. It does not release the permit after each
// record, because the partition would lose its prefetched records and have to read them again.
func (pp *partitionPusher) sendLoop(t sendTask) {
	began := time.Now()
	pass, err := pp.w.acquireGlobalRequestPermit(t.config.activeCtx)
	defer pass.Leave()
	if err != nil {
		pp.postponeRecord(t.offset, began)
		pp.finishSendAndTakeNext(t, false, false)
		return
	}

	for more := true; more; {
		sent := pp.attemptDelivery(t)
		t, more = pp.finishSendAndTakeNext(t, sent, time.Since(began) < timeSlice)
	}
}

// acquireGlobalRequestPermit waits at [Options.Gate], the semaphore that limits requests in flight across all
// push subscriptions.
func (w *Worker) acquireGlobalRequestPermit(ctx context.Context) (fair.Pass, error) {
	if w.opts.Gate == nil {
		return fair.Pass{}, nil
	}
	return w.opts.Gate.Enter(ctx, w.opts.TopicID+"/"+w.opts.Consumer, 1)
}

// finishSendAndTakeNext releases the concurrency permit of a finished request. If mayContinue is set and the
// limits allow another request, it returns the next record to send.
func (pp *partitionPusher) finishSendAndTakeNext(t sendTask, sent, mayContinue bool) (next sendTask, ok bool) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()

	w.releaseRequestPermit(t.permit, sent)
	if !sent && pp.lastStart.Equal(t.acquiredAt) {
		pp.lastStart = time.Time{} // no request was sent, so the circuit breaker need not delay the next one
	}
	pp.onStateChanged()

	now := time.Now()
	if mayContinue && pp.inRunQueue {
		if mayRetry, admitted := w.mayStartRequest(now); admitted {
			next, ok = pp.takeNextSendTask(now, mayRetry)
		}
	}
	w.scheduleRequests()

	if !ok {
		pp.sendLoops--
	}
	if pp.sendLoops == 0 {
		pp.pages.clear()
	}
	return next, ok
}

// attemptDelivery loads a task's record and posts it to the target, unless the record was deleted or must be
// postponed. It reports whether a request was sent.
func (pp *partitionPusher) attemptDelivery(t sendTask) (sent bool) {
	r, release := pp.loadRecord(t)
	if r == nil {
		return false
	}

	request, ok := pp.admitRequestOrPostpone(t)
	if !ok {
		release()
		return false
	}

	w := pp.w
	a := w.opts.Client.post(w.requestCtx, t.config.target, &w.opts.Name, r, w.opts.webhookID(r))
	a.requestNumber = request
	awaitedOffset := pp.lookUpAwaitedOffset(t.config, &a)
	if deadLetterQueued := pp.handleDeliveryResult(t, r, &a, awaitedOffset, release); !deadLetterQueued {
		release()
		w.reportAttempt(&a)
	}
	return true
}

// loadRecord returns the record to send, which the caller must release. If the record cannot be read now,
// loadRecord reschedules it and returns nil. If it was erased or filtered out, loadRecord skips it and returns
// nil.
func (pp *partitionPusher) loadRecord(t sendTask) (_ *Record, release func()) {
	active := t.config
	p, err := pp.pages.getPage(active.activeCtx, active.target, t.offset, pp.inOrder)
	if err != nil {
		if earliest, isTrimmed := earliestOffsetFromTrimError(err); isTrimmed {
			pp.w.mu.Lock()
			pp.earliestOffset = max(pp.earliestOffset, earliest)
			pp.w.mu.Unlock()
		} else {
			pp.onReadError(active, err)
		}
		pp.postponeRecord(t.offset, time.Now())
		return nil, nil
	}

	switch r := p.recordAt(t.offset); {
	case p.end <= t.offset:
		// The read ended before this offset, as can happen on a lagging Kafka broker. That does not prove that
		// the record was erased, so try again later.
		pp.postponeRecord(t.offset, time.Now().Add(errorRetryDelay))
	case r == nil, !active.target.filter.matches(r): // the record was erased, or a changed filter now excludes it
		pp.w.mu.Lock()
		pp.finishRecord(t.offset, false)
		pp.w.mu.Unlock()
	default:
		return p.borrowRecord(r)
	}
	p.release()
	return nil, nil
}

// postponeRecord reschedules a record for which no request was sent, without counting a failure.
func (pp *partitionPusher) postponeRecord(offset int64, until time.Time) {
	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	pp.window.Postpone(offset)
	pp.scheduleRetry(offset, until)
}

// admitRequestOrPostpone makes the final checks before sending, counts the request as in flight, and returns its number.
// If the backoff, settings, lease or rate limit no longer allow the request, it postpones the record and
// returns false.
func (pp *partitionPusher) admitRequestOrPostpone(t sendTask) (requestNumber int64, ok bool) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()

	now := time.Now()
	until := now
	// The record may still be in backoff from a failure under an earlier lease.
	if f := w.findFailingRecord(pp.Partition, t.offset); f != nil {
		until = later(now, w.toAbsoluteTime(f.retryAt))
	}

	backoffOver := !until.After(now)
	configActive := t.config == pp.config && pp.isActive()
	if backoffOver && configActive && !pp.mayHaveExpired() {
		requestNumber, ok = w.limiter.admitRequest(now, t.acquiredAt)
	}
	if ok {
		pp.inFlight++
	} else {
		pp.window.Postpone(t.offset)
		pp.scheduleRetry(t.offset, until)
	}
	return requestNumber, ok
}

// handleDeliveryResult marks the record as finished, schedules a retry, or queues a dead letter. The caller
// must then release the record and report the attempt, unless a dead letter was queued, in which case
// flushDeadLetters does both later.
func (pp *partitionPusher) handleDeliveryResult(
	t sendTask, r *Record, a *Attempt, awaitedOffset int64, release func(),
) (deadLetterQueued bool) {
	w, target := pp.w, t.config.target
	w.mu.Lock()
	defer w.mu.Unlock()

	pp.inFlight--
	// A request that was aborted by shutdown does not count as a failure of the record or the target.
	if a.Status == 0 && w.requestCtx.Err() != nil {
		pp.window.Postpone(t.offset)
		a.RetryAt = time.Now()
		return false
	}

	w.recordAttempt(a, w.findFailingRecord(pp.Partition, t.offset), t.retry)
	if a.Delivered() {
		pp.finishRecord(t.offset, true)
		return false
	}

	pp.window.Fail(t.offset)
	f := w.recordDeliveryFailure(t.config.pushConfig, r, a)

	_, logSkips := w.opts.Log.(recordSkipper)
	switch {
	case !pp.decideToStopRetrying(target, f, a, awaitedOffset):
		pp.scheduleRetry(t.offset, a.RetryAt)
	case target.Skip && !(logSkips && pp.inOrder):
		pp.finishUndeliverableRecord(a)
	default:
		pp.pendingDeadLetters = append(pp.pendingDeadLetters, &pendingDeadLetter{
			topic:   target.DeadLetterTopic,
			record:  r,
			release: release,
			last:    *a,
		})
		notifyNonBlocking(pp.deadLettersQueued)
		return true
	}
	return false
}

// recordAttempt passes the result of a delivery attempt to the worker's statistics, and to its adaptive limiter.
// previous holds the record's earlier failures, or is nil. isRetry is true if the record has already failed under the
// current partition lease. The caller must hold w.mu.
func (w *Worker) recordAttempt(a *Attempt, previous *failingRecord, isRetry bool) {
	if hasResponse := a.Status != 0; hasResponse {
		w.gaveUpOnClosed = false
	}

	now := time.Now()
	if a.Delivered() {
		w.history.addSuccess(now, w.limiter.newestRequest)
	} else {
		w.history.addFailure(now, a, previous)
	}

	// The limiter ignores failures under earlier leases, because the target may have changed since.
	if !isRetry {
		previous = nil
	}
	if isOverloaded := w.limiter.recordAttempt(now, a, previous); isOverloaded {
		w.history.lastOverload = w.history.lastFailure
	}
}
