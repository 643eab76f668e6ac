package push

import (
	"math"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// Each success divides the gap between starts by gapStep, and below smallestGap there is none. A refusal widens it
	// from at least firstGap.
	gapStep     = 1.02
	smallestGap = time.Millisecond
	firstGap    = 2 * time.Millisecond
	// The push rests for the Retry-After of the restAfter-th refusal in a row, up to longestRest. A timeout on its last
	// place makes it rest for shortestRest.
	restAfter    = 3
	shortestRest = time.Second
	longestRest  = 10 * time.Second
	// A Retry-After above ownWait, from a target that has just accepted another record, is one customer's. Its retries
	// come too late to show that, and each of its records would make all other customers rest.
	ownWait = time.Minute
	// singledOutAfter is how many retries must be refused again, while the target accepts other records, before 429 and
	// 503 are taken to concern only some customers.
	singledOutAfter = 3
	// crowdedAfter is how many first attempts must be refused in a row to undo that. A target that is always full
	// refuses every retry too, and the push would otherwise never slow down again.
	crowdedAfter = 5
	// Requests that begin within sameBurst reach the target in any order. So if it has accepted the last of them, it may
	// still be too slow for all the others.
	sameBurst = 250 * time.Millisecond
	// timerSlack is how late a timer may fire. At a high rate, the limit makes up for that much.
	timerSlack = 2 * time.Millisecond
	// onTime is how long reading a record may take without disturbing the spacing of requests.
	onTime = 10 * timerSlack
)

// limit says when a push may start a request, in all partitions together. It follows the target in two ways:
//
//   - Timeouts take places away, and quick successes give them back. Otherwise a slow target would get ever more
//     requests that it can only answer too late.
//   - 429 and 503 widen the gap between starts, and successes narrow it. Fewer places would not help against a rate
//     limiter, which refuses a request that closely follows another even if only one is under way.
type limit struct {
	most     int           // places
	follows  bool          // false: there are always that many, and retries may take them all
	quick    time.Duration // a success within this time gives a tenth of a place back
	interval time.Duration // between two starts, by the rate

	gap          time.Duration // between two starts, by the refusals
	tenths       int           // of the places that it uses now
	taken        int           // places
	retrying     int           // those of them that retries have
	refusedAgain int           // retries in a row; see singledOutAfter
	refusedFirst int           // first attempts in a row; see crowdedAfter

	nextStart, restUntil, lastSent, lastAccepted time.Time
	acceptedBegan                                time.Time // the latest start of an accepted request

	// Requests are numbered, to tell whether the target refuses one record or all of them.
	newest   int64
	accepted int64 // the highest number of an accepted request
}

// set starts afresh with new settings. The places that are taken stay so, or their requests would come on top.
func (l *limit) set(p *plan) {
	l.most, l.follows, l.quick, l.interval = p.places, !p.inOrder, p.target.Timeout/2, 0
	if p.target.Rate > 0 {
		l.interval = time.Duration(float64(time.Second) / p.target.Rate)
	}
	l.gap, l.tenths, l.refusedAgain = 0, 10*l.most, 0
	l.nextStart, l.restUntil = l.lastSent.Add(l.interval), time.Time{}
}

// places returns how many places the push uses now.
func (l *limit) places() int { return l.tenths / 10 }

// hasPlace reports whether there is a place for a first attempt, and for a retry. One first attempt may always be under
// way, because retries that hang would otherwise stop the push.
func (l *limit) hasPlace() (first, retry bool) {
	free := l.taken < l.places()
	if !l.follows {
		return free, free
	}
	return free || l.taken == l.retrying && l.taken < l.most, free && window.MayRetry(l.retrying, l.places())
}

// spacing returns the least time between two starts.
func (l *limit) spacing() time.Duration { return max(l.interval, l.gap) }

// notBefore returns the earliest time for the next start.
func (l *limit) notBefore() time.Time { return later(l.nextStart, l.restUntil) }

// take takes a place.
func (l *limit) take(now time.Time, retry bool) {
	l.taken++
	if retry {
		l.retrying++
	}
	spacing := l.spacing()
	if 0 < spacing && spacing < onTime {
		now = later(l.nextStart, now.Add(-timerSlack))
	}
	l.nextStart = now.Add(spacing)
}

// leave gives a place back. If nothing was sent from it, as for an erased record, the next start need not wait.
func (l *limit) leave(retry, sent bool) {
	l.taken--
	if retry {
		l.retrying--
	}
	if !sent {
		l.nextStart = l.lastSent.Add(l.spacing())
	}
}

// send returns the number of a request that is about to be sent from a place. It refuses a request that was held up
// since its place was taken, if another has just been sent: after a stall, all would otherwise go at once.
func (l *limit) send(now, taken time.Time) (request int64, ok bool) {
	if now.Sub(taken) > onTime && now.Sub(l.lastSent) < l.spacing() {
		return 0, false
	}
	l.newest++
	l.lastSent = now
	return l.newest, true
}

// learn takes in the result of an attempt, and reports whether it shows that the target is overloaded. past has the
// record's earlier failures, and is nil for a first attempt.
func (l *limit) learn(now time.Time, a *Attempt, past *failure) (overloaded bool) {
	began := now.Add(-a.Duration)
	if past == nil {
		l.countFirst(a)
	}
	switch {
	case a.Delivered():
		l.accepted, l.lastAccepted = max(l.accepted, a.request), now
		l.acceptedBegan = later(l.acceptedBegan, began)
		l.narrowGap()
		if a.Duration < l.quick {
			l.tenths = min(10*l.most, l.tenths+1)
		}
		if past != nil && past.beganBusy {
			l.refusedAgain = 0
		}
	case past != nil:
		if a.busy() && l.accepted > past.lastFailed {
			l.refusedAgain++
		}
	case a.busy() && !l.concernsOneCustomer(now, a):
		l.widenGap(a.Status)
		if l.follows && l.refusedFirst >= restAfter {
			l.restUntil = later(l.restUntil, now.Add(min(a.retryAfter, longestRest)))
		}
		return l.follows
	case l.follows && a.timedOut && l.acceptedBegan.Sub(began) < sameBurst: // otherwise only this record hangs
		if l.places() < 2 {
			l.restUntil = later(l.restUntil, now.Add(shortestRest))
		}
		l.tenths = max(10, l.tenths-10)
		return true
	}
	return false
}

// concernsOneCustomer reports whether a 429 or 503 is about its record's key, and so must not slow the other keys down.
func (l *limit) concernsOneCustomer(now time.Time, a *Attempt) bool {
	return l.refusedAgain >= singledOutAfter || a.retryAfter > ownWait && now.Sub(l.lastAccepted) < shortestRest
}

// widenGap undoes ten successes for a 429, but only two for a 503. A 503 also comes at any rate from a broken instance
// behind a balancer, and the gap stays small as long as fewer than a third of the requests go there.
func (l *limit) widenGap(status int) {
	successes, widest := 2.0, 250*time.Millisecond
	if status == http.StatusTooManyRequests {
		successes, widest = 10, time.Second
	}
	wider := time.Duration(float64(max(l.gap, firstGap)) * math.Pow(gapStep, successes))
	l.gap = max(l.gap, min(wider, widest))
}

func (l *limit) narrowGap() {
	l.gap = time.Duration(float64(l.gap) / gapStep)
	if l.gap < smallestGap {
		l.gap = 0
	}
}

func (l *limit) countFirst(a *Attempt) {
	if !a.busy() {
		l.refusedFirst = 0
		return
	}
	l.refusedFirst++
	if l.refusedFirst >= crowdedAfter {
		l.refusedAgain = 0
	}
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
