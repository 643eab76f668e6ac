package window

import (
	"cmp"
	"slices"
)

const (
	// brakeAfter is how many first attempts must fail, with no success between, before the window is braked.
	brakeAfter = 10
	// waryFor is how many first attempts in a row must succeed before the window is no longer wary.
	waryFor = 10
)

// lines are the records that are ready, and what decides between them.
type lines struct {
	untried, retries line

	attempts int64 // that have begun; each has its number
	accepted int64 // the highest number of an accepted attempt
	failed   int   // first attempts since the last success
	wary     int   // how many more first attempts must succeed
	newest   bool  // the last untried record came from the end of its line
}

// line has runs whose first record is ready: the least failed first, and among those the oldest.
type line []*run

func (l *line) find(r *run) int {
	i, _ := slices.BinarySearchFunc(*l, r, func(a, b *run) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), cmp.Compare(a.first, b.first))
	})
	return i
}

func (l *line) remove(i int) *run {
	r := (*l)[i]
	if i == 0 { // the usual case, which need not move the others
		(*l)[0] = nil
		*l = (*l)[1:]
	} else {
		*l = slices.Delete(*l, i, i+1)
	}
	return r
}

func (w *Window) lineOf(r *run) *line {
	if r.failures == 0 {
		return &w.untried
	}
	return &w.retries
}

func (w *Window) makeReady(r *run) {
	l := w.lineOf(r)
	*l = slices.Insert(*l, l.find(r), r)
	r.state = ready
}

func (w *Window) leaveLine(r *run) {
	if l := w.lineOf(r); r.state == ready {
		l.remove(l.find(r))
	}
}

// MayRetry reports whether one more retry may begin. Retries take at most half of the places, and at least one, so that
// failing records leave room for the others. retrying counts those under way in all partitions.
func MayRetry(retrying, places int) bool { return retrying < max(1, places/2) }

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
	var r *run
	switch {
	case mayRetry && len(w.retries) > 0 && (!w.Braked() || len(w.untried) == 0):
		r = w.retries.remove(0)
	case len(w.untried) == 0:
		return 0, false, false
	case w.Braked() || w.wary > 0 && !w.newest:
		r, w.newest = w.untried.remove(len(w.untried)-1), true
	default:
		r, w.newest = w.untried.remove(0), false
	}
	w.attempts++
	r.state, r.began = underWay, w.attempts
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
func (w *Window) Wary() bool { return w.wary > 0 }

// Fail delays a record whose attempt has failed, until [Window.Wake]. It ignores any record that is not under way.
func (w *Window) Fail(offset int64) {
	r := w.runs[offset]
	if r == nil || r.state != underWay {
		return
	}
	if r.failures == 0 {
		r.firstFailed, w.wary = w.attempts, waryFor
		w.failed++
	}
	r.state = delayed
	r.failures++
}

// Postpone is like [Window.Fail], for a record whose attempt was never made.
func (w *Window) Postpone(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == underWay {
		r.state = delayed
	}
}

// Wake ends the delay of a record. It ignores any other offset, so a timer need not be stopped in time.
func (w *Window) Wake(offset int64) {
	if r := w.runs[offset]; r != nil && r.state == delayed {
		w.makeReady(r)
	}
}

func (w *Window) noteAccepted(r *run) {
	w.accepted, w.failed = max(w.accepted, r.began), 0
	if r.failures == 0 {
		w.wary = max(0, w.wary-1)
	}
	if r.key != nil {
		r.key.suspect = 0
	}
}

// Braked reports whether ten first attempts have failed since the last success, or since [Window.Unbrake]. The caller
// should then start at most one attempt a second. Retries do not count, because a few failing records would then slow
// a quiet partition.
func (w *Window) Braked() bool { return w.failed >= brakeAfter }

// Unbrake ends the brake. Delayed records stay delayed.
func (w *Window) Unbrake() { w.failed = 0 }
