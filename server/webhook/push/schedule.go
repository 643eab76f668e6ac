package push

import (
	"time"
)

// sharedPermitPollInterval is how soon a push asks again after other pushes have left it no place.
const sharedPermitPollInterval = 100 * time.Millisecond

// runnable is what stands in a worker's line: a lane or a resend. Its methods are called with Worker.mu.
type runnable interface {
	// tryStart takes a place if it can use one now, and reports whether it has.
	tryStart(now time.Time, mayRetry bool) bool
	// staysInRunQueue reports whether it still wants a place. If not, it has left the line.
	staysInRunQueue(now time.Time) bool
}

// schedule gives the free places to those in the line, to each in turn. The caller holds mu.
func (w *Worker) schedule() {
	now := time.Now()
	for declined := 0; declined < len(w.runQueue); {
		mayRetry, ok := w.mayStartRequest(now)
		if !ok {
			return
		}
		s := w.runQueue[0]
		w.runQueue[0], w.runQueue = nil, w.runQueue[1:]
		started := s.tryStart(now, mayRetry)
		stays := s.staysInRunQueue(now)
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

// mayStartRequest reports whether a request may start, and whether it may be a retry. If only time can change a refusal, it sets
// the alarm. The caller holds mu.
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

// permit is the right to have one request under way.
type permit struct {
	partition  int
	retry      bool
	acquiredAt time.Time
}

// acquirePermit takes a place that admits has allowed. The caller holds mu.
func (w *Worker) acquirePermit(now time.Time, partition int, retry bool) permit {
	w.limiter.acquirePermit(now, retry)
	w.opts.Client.limits.permits.Add(1)
	w.permitsByPartition[partition]++
	return permit{partition, retry, now}
}

// releasePermit gives a place back. The caller holds mu, and then calls schedule.
func (w *Worker) releasePermit(p permit, sent bool) {
	w.limiter.releasePermit(p.retry, sent)
	w.opts.Client.limits.permits.Add(-1)
	w.permitsByPartition[p.partition]--
}

// partitionAllowsRequest reports whether another request may start in a partition. The caller holds mu.
func (w *Worker) partitionAllowsRequest(partition int) bool {
	return !w.config.inOrder || w.permitsByPartition[partition] == 0
}

// wakeupTimer is a timer that calls ring with Worker.mu. Its methods are called with that lock too.
type wakeupTimer struct {
	timer *time.Timer
	at    time.Time // zero: it is not set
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

// fireNoLaterThan makes the alarm ring at a time, unless it rings earlier anyway.
func (t *wakeupTimer) fireNoLaterThan(at time.Time) {
	if t.at.IsZero() || at.Before(t.at) {
		t.at = at
		t.timer.Reset(time.Until(at))
	}
}
