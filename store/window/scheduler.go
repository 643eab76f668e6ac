package window

import (
	"cmp"
	"slices"
)

const (
	// breakerThreshold is how many first attempts must fail, with no success between, before the window is braked.
	breakerThreshold = 10
	// successesToRecover is how many first attempts in a row must succeed before the window is no longer wary.
	successesToRecover = 10
)

// scheduler are the records that are ready, and what decides between them.
type scheduler struct {
	untried, retries readyQueue

	attempts              int64 // that have begun; each has its number
	newestAcceptedAttempt int64 // the highest number of an accepted attempt
	failedFirstAttempts   int   // first attempts since the last success
	successesNeeded       int   // how many more first attempts must succeed
	tookNewestLast        bool  // the last untried record came from the end of its line
}

// readyQueue has runs whose first record is ready: the least failed first, and among those the oldest.
type readyQueue []*sameKeyRun

func (q *readyQueue) sortedIndex(r *sameKeyRun) int {
	i, _ := slices.BinarySearchFunc(*q, r, func(a, b *sameKeyRun) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), cmp.Compare(a.first, b.first))
	})
	return i
}

func (q *readyQueue) removeAt(i int) *sameKeyRun {
	r := (*q)[i]
	if i == 0 { // the usual case, which need not move the others
		(*q)[0] = nil
		*q = (*q)[1:]
	} else {
		*q = slices.Delete(*q, i, i+1)
	}
	return r
}

func (w *Window) readyQueueFor(r *sameKeyRun) *readyQueue {
	if r.failures == 0 {
		return &w.untried
	}
	return &w.retries
}

func (w *Window) addToReadyQueue(r *sameKeyRun) {
	q := w.readyQueueFor(r)
	*q = slices.Insert(*q, q.sortedIndex(r), r)
	r.state = ready
}

func (w *Window) removeFromReadyQueue(r *sameKeyRun) {
	if q := w.readyQueueFor(r); r.state == ready {
		q.removeAt(q.sortedIndex(r))
	}
}

// MayRetry reports whether one more retry may begin. Retries take at most half of the places, and at least one, so that
// failing records leave room for the others. retrying counts those under way in all partitions.
func MayRetry(retrying, permits int) bool { return retrying < max(1, permits/2) }

// CanTake reports whether [Window.Take] would return a record.
func (w *Window) CanTake(mayRetry bool) bool {
	return len(w.untried) > 0 || mayRetry && len(w.retries) > 0
}

// Take returns the record that starts next, which is then under way. retry says that it has failed before. mayRetry is
// the result of [MayRetry].
//
// Retries go first, and untried records follow from the oldest on. After a first attempt has failed, the oldest and the
// newest untried record take turns: new records then pass a burst of failing ones, and the oldest do not starve. While
// the window is braked, the newest untried record goes before all others, because it is the most likely to succeed.
func (w *Window) Take(mayRetry bool) (offset int64, retry, ok bool) {
	var r *sameKeyRun
	switch {
	case mayRetry && len(w.retries) > 0 && (!w.Braked() || len(w.untried) == 0):
		r = w.retries.removeAt(0)
	case len(w.untried) == 0:
		return 0, false, false
	case w.Braked() || w.successesNeeded > 0 && !w.tookNewestLast:
		r, w.tookNewestLast = w.untried.removeAt(len(w.untried)-1), true
	default:
		r, w.tookNewestLast = w.untried.removeAt(0), false
	}
	w.attempts++
	r.state, r.lastAttempt = inFlight, w.attempts
	return r.first, r.failures > 0, true
}

// Ready is [Window.CanTake] for a caller that does not limit its retries.
func (w *Window) Ready() bool { return w.CanTake(true) }

// Start is [Window.Take] for a caller that does not limit its retries.
func (w *Window) Start() (offset int64, ok bool) {
	offset, _, ok = w.Take(true)
	return offset, ok
}

// Wary reports whether any of the last ten first attempts has failed. The caller should then read on even while untried
// records are ready, so that the newest record is a new one. 16 MiB a second are enough for that.
func (w *Window) Wary() bool { return w.successesNeeded > 0 }

// Fail delays a record whose attempt has failed, until [Window.Wake]. It ignores any record that is not under way.
func (w *Window) Fail(offset int64) {
	r := w.runs[offset]
	if r == nil || r.state != inFlight {
		return
	}
	if r.failures == 0 {
		r.firstFailedAtAttempt, w.successesNeeded = w.attempts, successesToRecover
		w.failedFirstAttempts++
	}
	r.state = delayed
	r.failures++
}

// Postpone is like [Window.Fail], for a record whose attempt was never made.
func (w *Window) Postpone(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == inFlight {
		r.state = delayed
	}
}

// Wake ends the delay of a record. It ignores any other offset, so a timer need not be stopped in time.
func (w *Window) Wake(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == delayed {
		w.addToReadyQueue(r)
	}
}

func (w *Window) recordSuccess(r *sameKeyRun) {
	w.newestAcceptedAttempt, w.failedFirstAttempts = max(w.newestAcceptedAttempt, r.lastAttempt), 0
	if r.failures == 0 {
		w.successesNeeded = max(0, w.successesNeeded-1)
	}
	if r.key != nil {
		r.key.failingSinceAttempt = 0
	}
}

// Braked reports whether ten first attempts have failed since the last success, or since [Window.Unbrake]. The caller
// should then start at most one attempt a second. Retries do not count, because a few failing records would then slow
// a quiet partition.
func (w *Window) Braked() bool { return w.failedFirstAttempts >= breakerThreshold }

// Unbrake ends the brake. Delayed records stay delayed.
func (w *Window) Unbrake() { w.failedFirstAttempts = 0 }
