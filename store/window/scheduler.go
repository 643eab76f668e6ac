package window

import (
	"cmp"
	"slices"
)

const (
	// breakerThreshold is how many records must fail their first attempt, with no success in between, to open
	// the circuit breaker.
	breakerThreshold = 10
	// successesToRecover is how many records in a row must succeed on their first attempt before scheduling
	// returns to oldest-first order. After a failure, it alternates between the oldest and the newest records.
	successesToRecover = 10
)

// recordScheduler holds the queues of records that are ready to start, and the failure statistics that decide which
// record starts next.
type recordScheduler struct {
	untried, retries readyQueue

	attempts              int64 // number of attempts started so far, which also serves to number them
	newestAcceptedAttempt int64 // the highest attempt number that has succeeded
	failedFirstAttempts   int   // number of records that failed their first attempt since the last success
	successesNeeded       int   // new records that must succeed after a failure before oldest-first order resumes
	tookNewestLast        bool  // used to alternate between the newest and the oldest untried record after a failure
}

// readyQueue holds the records that are ready to be processed, sorted by number of failures and then by offset.
// Each is the first of a run of consecutive records with the same key.
type readyQueue []*sameKeyRange

func (q *readyQueue) sortedIndex(r *sameKeyRange) int {
	i, _ := slices.BinarySearchFunc(*q, r, func(a, b *sameKeyRange) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), cmp.Compare(a.first, b.first))
	})
	return i
}

func (q *readyQueue) removeAt(i int) *sameKeyRange {
	r := (*q)[i]
	if i == 0 { // removing the head is the common case, and needs no copying
		(*q)[0] = nil
		*q = (*q)[1:]
	} else {
		*q = slices.Delete(*q, i, i+1)
	}
	return r
}

func (w *Window) readyQueueFor(r *sameKeyRange) *readyQueue {
	if r.failures == 0 {
		return &w.untried
	}
	return &w.retries
}

func (w *Window) addToReadyQueue(r *sameKeyRange) {
	q := w.readyQueueFor(r)
	*q = slices.Insert(*q, q.sortedIndex(r), r)
	r.state = ready
}

func (w *Window) removeFromReadyQueue(r *sameKeyRange) {
	if r.state == ready {
		q := w.readyQueueFor(r)
		q.removeAt(q.sortedIndex(r))
	}
}

// MayRetry reports whether another retry may start. permits is the concurrency limit, and retrying is the
// number of retries in flight across all partitions. Retries may use half of the limit, but at least 1, so that
// failing records leave capacity for the others.
func MayRetry(retrying, permits int) bool { return retrying < max(1, permits/2) }

// CanTake reports whether [Window.Take] would return a record.
func (w *Window) CanTake(mayRetry bool) bool {
	return len(w.untried) > 0 || mayRetry && len(w.retries) > 0
}

// Take returns the offset of the next record to attempt, and marks the record as in flight. retry reports
// whether the record has failed before. Pass the result of [MayRetry] as mayRetry.
//
// Retries go first, followed by untried records, oldest first. After a first attempt has failed, Take
// alternates between the oldest and the newest untried record, so that new records get past a burst of failing
// ones and old records do not starve. While the circuit breaker is open, the newest untried record goes before
// all others, because it is the most likely to succeed.
func (w *Window) Take(mayRetry bool) (offset int64, retry, ok bool) {
	var r *sameKeyRange
	switch {
	case mayRetry && len(w.retries) > 0 && (!w.IsBreakerOpen() || len(w.untried) == 0):
		r = w.retries.removeAt(0)
	case len(w.untried) == 0:
		return 0, false, false
	case w.IsBreakerOpen() || w.HasRecentFailure() && !w.tookNewestLast:
		r = w.untried.removeAt(len(w.untried) - 1)
		w.tookNewestLast = true
	default:
		r = w.untried.removeAt(0)
		w.tookNewestLast = false
	}

	w.attempts++
	r.state, r.lastAttempt = inFlight, w.attempts
	return r.first, r.failures > 0, true
}

// Ready reports whether any record is ready to be attempted, including retries. To limit concurrent retries,
// use [Window.CanTake] instead.
func (w *Window) Ready() bool { return w.CanTake(true) }

// Start returns the next record to attempt, and marks it as in flight. To limit concurrent retries, use
// [Window.Take] instead.
func (w *Window) Start() (offset int64, ok bool) {
	offset, _, ok = w.Take(true)
	return offset, ok
}

// HasRecentFailure reports whether any of the last ten new records failed on its first attempt. Bad records
// often come in bursts, so the caller should then keep reading ahead, which lets [Window.Take] try newer records
// beyond the burst. Reading at 16 MiB per second is enough for that.
func (w *Window) HasRecentFailure() bool { return w.successesNeeded > 0 }

// Fail records a failed attempt, and delays the record until [Window.Wake] is called. It ignores a record that
// is not in flight.
func (w *Window) Fail(offset int64) {
	r := w.runs[offset]
	if r == nil || r.state != inFlight {
		return
	}

	if r.failures == 0 {
		r.firstFailedAtAttempt = w.attempts
		w.successesNeeded = successesToRecover
		w.failedFirstAttempts++
	}
	r.state = delayed
	r.failures++
}

// Postpone delays an in-flight record until [Window.Wake] is called, without counting a failure. Use it when
// the attempt was never actually made.
func (w *Window) Postpone(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == inFlight {
		r.state = delayed
	}
}

// Wake ends a record's backoff, and makes it ready to start again. It ignores a record that is not delayed, so
// the caller does not have to cancel stale timers.
func (w *Window) Wake(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == delayed {
		w.addToReadyQueue(r)
	}
}

func (w *Window) onRecordSucceeded(r *sameKeyRange) {
	w.newestAcceptedAttempt = max(w.newestAcceptedAttempt, r.lastAttempt)
	w.failedFirstAttempts = 0
	if r.failures == 0 {
		w.successesNeeded = max(0, w.successesNeeded-1)
	}
	if r.key != nil {
		r.key.failingSinceAttempt = 0
	}
}

// IsBreakerOpen reports whether the circuit breaker is open, in which case the caller should start at most one
// attempt per second. The breaker opens when ten first attempts have failed since the last success or
// [Window.CloseBreaker]. Failed retries do not count, because a few bad records would then slow down a quiet
// partition.
func (w *Window) IsBreakerOpen() bool { return w.failedFirstAttempts >= breakerThreshold }

// CloseBreaker closes the circuit breaker. Records that are in backoff stay delayed.
func (w *Window) CloseBreaker() { w.failedFirstAttempts = 0 }
