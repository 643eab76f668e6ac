package push

import (
	"time"
)

// sharedPermitPollInterval is how long a worker waits before it tries again when the server-wide limit on
// requests in flight is reached.
const sharedPermitPollInterval = 100 * time.Millisecond

// runnable is an entry in a worker's run queue: a partition with records to send, or a manual resend. Its
// methods are called with Worker.mu held.
type runnable interface {
	// tryStartRequest starts an HTTP request if this partition or resend is ready to send, and reports whether
	// it did.
	tryStartRequest(now time.Time, mayRetry bool) bool
	// shouldRequeue reports whether this partition or resend still has something to send. The caller must put
	// it into the run queue if, and only if, the result is true.
	shouldRequeue(now time.Time) bool
}

// scheduleRequests starts as many requests as the concurrency and rate limits allow, serving the waiting
// partitions and manual resends round-robin. The caller must hold w.mu.
func (w *Worker) scheduleRequests() {
	now := time.Now()
	for declined := 0; declined < len(w.runQueue); {
		mayRetry, ok := w.mayStartRequest(now)
		if !ok {
			return
		}

		s := w.runQueue[0]
		w.runQueue[0] = nil
		w.runQueue = w.runQueue[1:]
		started := s.tryStartRequest(now, mayRetry)
		stays := s.shouldRequeue(now)
		if stays {
			w.runQueue = append(w.runQueue, s)
		}

		if started {
			declined = 0
		} else if stays {
			declined++
		}
	}
}

// mayStartRequest reports whether the concurrency and rate limits allow a request now, and whether that request
// may be a retry. If the rate limit, a cooldown or the server-wide limit is the obstacle, it sets a timer to
// run the scheduler again. The caller must hold w.mu.
func (w *Worker) mayStartRequest(now time.Time) (mayRetry, ok bool) {
	first, retry := w.limiter.hasPermit()
	switch at := w.limiter.earliestNextRequest(); {
	case !first:
	case now.Before(at):
		w.wakeup.fireNoLaterThan(at)
	case !w.opts.Client.limits.hasPermit(w.limiter.permitsInUse):
		w.wakeup.fireNoLaterThan(now.Add(sharedPermitPollInterval))
	default:
		return retry, true
	}
	return false, false
}

// permit is the right to have one request in flight.
type permit struct {
	partition  int
	retry      bool
	acquiredAt time.Time
}

// acquireRequestPermit counts one more request against the concurrency limits of the worker, the server and the
// partition. The caller must hold w.mu, and must have checked mayStartRequest.
func (w *Worker) acquireRequestPermit(now time.Time, partition int, retry bool) permit {
	w.limiter.acquireRequestPermit(now, retry)
	w.opts.Client.limits.permits.Add(1)
	w.permitsByPartition[partition]++
	return permit{partition, retry, now}
}

// releaseRequestPermit stops counting a request against the concurrency limits. sent says whether the request
// was actually sent. The caller must hold w.mu, and call scheduleRequests afterwards.
func (w *Worker) releaseRequestPermit(p permit, sent bool) {
	w.limiter.releaseRequestPermit(p.retry, sent)
	w.opts.Client.limits.permits.Add(-1)
	w.permitsByPartition[p.partition]--
}

// partitionAllowsRequest reports whether another request may start for a partition. Strict-order mode allows
// only one at a time. The caller must hold w.mu.
func (w *Worker) partitionAllowsRequest(partition int) bool {
	return !w.config.inOrder || w.permitsByPartition[partition] == 0
}

// wakeupTimer is a reusable timer whose callback runs with Worker.mu held. Its methods require that lock too.
type wakeupTimer struct {
	timer *time.Timer
	at    time.Time // when the timer will fire; zero if it is not set
}

func (w *Worker) newWakeupTimer(onFire func()) *wakeupTimer {
	t := &wakeupTimer{}
	t.timer = time.AfterFunc(time.Hour, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		t.at = time.Time{}
		onFire()
	})
	t.timer.Stop()
	return t
}

// fireNoLaterThan sets the timer to fire at the given time, unless it is already set to fire earlier.
func (t *wakeupTimer) fireNoLaterThan(at time.Time) {
	if t.at.IsZero() || at.Before(t.at) {
		t.at = at
		t.timer.Reset(time.Until(at))
	}
}
