package push

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/store/fair"
)

const (
	// timeSlice is how long a turn may keep starting requests before it lets others have its place.
	timeSlice = 250 * time.Millisecond
	// breakerRequestInterval is the time between two requests of a lane whose window is braked.
	breakerRequestInterval = time.Second
)

// sendTask is a record that has a place.
type sendTask struct {
	permit
	config *activeConfig
	offset int64
}

// isBreakerOpen reports whether the lane starts only one request a second. The caller holds Worker.mu.
func (pp *partitionPusher) isBreakerOpen() bool { return !pp.inOrder && pp.window.Braked() }

// wantsPermit reports whether the lane has a record that could start. Whatever makes it return false calls refresh when
// it ends. The caller holds Worker.mu.
func (pp *partitionPusher) wantsPermit(now time.Time) bool {
	switch nextProbeAt := pp.lastStart.Add(breakerRequestInterval); {
	case !pp.isActive(), !pp.window.Ready(), len(pp.pendingDeadLetters) >= maxPendingDeadLetters:
	case pp.mayHaveExpired():
		signal(pp.progressMade)
	case pp.isBreakerOpen() && now.Before(nextProbeAt):
		pp.wakeup.fireNoLaterThan(nextProbeAt)
	default:
		return true
	}
	return false
}

func (pp *partitionPusher) staysInRunQueue(now time.Time) bool {
	pp.inRunQueue = pp.wantsPermit(now)
	return pp.inRunQueue
}

func (pp *partitionPusher) tryStart(now time.Time, mayRetry bool) bool {
	t, ok := pp.takeNextTask(now, mayRetry)
	if ok {
		pp.sendLoops++
		pp.running.Go(func() { pp.sendLoop(t) })
	}
	return ok
}

// takeNextTask takes a record from the window, and a place for it. The caller holds Worker.mu.
func (pp *partitionPusher) takeNextTask(now time.Time, mayRetry bool) (_ sendTask, ok bool) {
	for pp.wantsPermit(now) && pp.w.partitionAllowsRequest(pp.Partition) {
		offset, retry, ok := pp.window.Take(mayRetry)
		if !ok {
			break
		}
		gone := offset < pp.earliestOffset // it is found out only now, because a record that is under way may yet be accepted
		if gone {
			pp.unreportedTrimmed++
			pp.finishRecord(offset, false)
			pp.fillWindow()
		}
		if pp.currentReadDemand() != needsNoRecords {
			signal(pp.wakeReader)
		}
		if !gone {
			pp.lastStart = now
			return sendTask{pp.w.acquirePermit(now, pp.Partition, retry), pp.config, offset}, true
		}
	}
	return sendTask{}, false
}

// sendLoop sends one record after another. If each request went back to the end of the worker's line, a push with many
// partitions would have to read a page for each record.
func (pp *partitionPusher) sendLoop(t sendTask) {
	began := time.Now()
	pass, err := pp.w.acquireGlobalPermit(t.config.activeCtx)
	defer pass.Leave()
	if err != nil {
		pp.postponeRecord(t.offset, began)
		pp.finishTaskAndTakeNext(t, false, false)
		return
	}
	for more := true; more; {
		sent := pp.attemptDelivery(t)
		t, more = pp.finishTaskAndTakeNext(t, sent, time.Since(began) < timeSlice)
	}
}

// acquireGlobalPermit waits for a place among the requests of all pushes.
func (w *Worker) acquireGlobalPermit(ctx context.Context) (fair.Pass, error) {
	if w.opts.Gate == nil {
		return fair.Pass{}, nil
	}
	return w.opts.Gate.Enter(ctx, w.opts.TopicID+"/"+w.opts.Consumer, 1)
}

// finishTaskAndTakeNext gives a task's place back. If the turn may go on, it returns the next task.
func (pp *partitionPusher) finishTaskAndTakeNext(t sendTask, sent, mayContinue bool) (next sendTask, ok bool) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releasePermit(t.permit, sent)
	if !sent && pp.lastStart.Equal(t.acquiredAt) {
		pp.lastStart = time.Time{} // the brake limits only requests
	}
	pp.onStateChanged()
	if now := time.Now(); mayContinue && pp.inRunQueue {
		if mayRetry, admitted := w.mayStartRequest(now); admitted {
			next, ok = pp.takeNextTask(now, mayRetry)
		}
	}
	w.schedule()
	if !ok {
		pp.sendLoops--
	}
	if pp.sendLoops == 0 {
		pp.pages.clear()
	}
	return next, ok
}

// attemptDelivery reads a task's record and sends it, unless it is gone or has to wait. It reports whether it has sent a request.
func (pp *partitionPusher) attemptDelivery(t sendTask) (sent bool) {
	r, release := pp.loadRecord(t)
	if r == nil {
		return false
	}
	request, ok := pp.beginRequest(t)
	if !ok {
		release()
		return false
	}
	w := pp.w
	a := w.opts.Client.post(w.requestCtx, t.config.target, &w.opts.Name, r, w.opts.webhookID(r))
	a.requestNumber = request
	if deadLetterQueued := pp.endRequest(t, r, &a, release); !deadLetterQueued {
		release()
		w.reportAttempt(&a)
	}
	return true
}

// loadRecord returns a task's record, which must be released. If there is none to send, it tells the window why, and
// returns nil.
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
	switch r := p.find(t.offset); {
	case p.end <= t.offset: // a broker that lags behind does not show that the record is erased
		pp.postponeRecord(t.offset, time.Now().Add(errorRetryDelay))
	case r == nil, !active.target.filter.matches(r): // erased, or the filter has changed
		pp.w.mu.Lock()
		pp.finishRecord(t.offset, false)
		pp.w.mu.Unlock()
	default:
		return p.borrowRecord(r)
	}
	p.release()
	return nil, nil
}

// postponeRecord delays a record for which no request was sent.
func (pp *partitionPusher) postponeRecord(offset int64, until time.Time) {
	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	pp.window.Postpone(offset)
	pp.scheduleRetry(offset, until)
}

// beginRequest counts a task's request as under way, and returns its number. If the request may not be sent after all,
// it postpones the record.
func (pp *partitionPusher) beginRequest(t sendTask) (request int64, ok bool) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	until := now
	if f := w.findFailure(pp.Partition, t.offset); f != nil { // it may have failed under an earlier lease
		until = later(now, w.toAbsoluteTime(f.retryAt))
	}
	if !until.After(now) && t.config == pp.config && pp.isActive() && !pp.mayHaveExpired() {
		request, ok = w.limiter.admitRequest(now, t.acquiredAt)
	}
	if ok {
		pp.inFlight++
	} else {
		pp.window.Postpone(t.offset)
		pp.scheduleRetry(t.offset, until)
	}
	return request, ok
}

// endRequest finishes a record after an attempt, or delays it, or makes its dead letter due. The letter then has to
// release the record and to tell of the attempt.
func (pp *partitionPusher) endRequest(t sendTask, r *Record, a *Attempt, release func()) (deadLetterQueued bool) {
	w, target := pp.w, t.config.target
	w.mu.Lock()
	defer w.mu.Unlock()
	pp.inFlight--
	if a.Status == 0 && w.requestCtx.Err() != nil { // cut off by a stop, which says nothing about the record or the target
		pp.window.Postpone(t.offset)
		a.RetryAt = time.Now()
		return false
	}
	w.recordAttempt(a, w.findFailure(pp.Partition, t.offset), t.retry)
	if a.Delivered() {
		pp.finishRecord(t.offset, true)
		return false
	}

	pp.window.Fail(t.offset)
	f := w.addFailure(t.config.pushConfig, r, a)
	_, logSkips := w.opts.Log.(recordSkipper)
	switch {
	case !pp.decideToGiveUp(target, f, a):
		pp.scheduleRetry(t.offset, a.RetryAt)
	case target.Skip && !(logSkips && pp.inOrder):
		pp.markRecordGivenUp(a)
	default:
		pp.pendingDeadLetters = append(pp.pendingDeadLetters, &pendingDeadLetter{topic: target.DeadLetterTopic, record: r, release: release, last: *a})
		signal(pp.deadLettersQueued)
		return true
	}
	return false
}
