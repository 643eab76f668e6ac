package push

import (
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// A refusal with fewer than two places makes the push rest, for the answer's Retry-After within these bounds.
	shortestRest = time.Second
	longestRest  = 10 * time.Second
	// A Retry-After above ownWait, from a target that has just accepted another record, is one customer's. Its retries
	// come too late to show that, and each of its records would make all other customers rest.
	ownWait = time.Minute
	// singledOutAfter is how many retries must be refused again, while the target accepts other records, before 429 and
	// 503 are taken to concern only some customers.
	singledOutAfter = 3
	// crowdedAfter is how many first attempts must be refused in a row to undo that. A target that is always full
	// refuses every retry too, and the limit would otherwise never come down again.
	crowdedAfter = 5
	// timerSlack is how late a timer may fire. At a high rate, the limit makes up for that much.
	timerSlack = 2 * time.Millisecond
	// onTime is how long reading a record may take without disturbing the spacing of requests.
	onTime = 10 * timerSlack
)

// limit says when a push may start a request, in all partitions together. It follows the target: refusals and timeouts
// take places away, and quick successes give them back. Otherwise a slow target would get ever more requests that it
// can only answer too late.
type limit struct {
	most     int           // places
	follows  bool          // false: there are always that many, and retries may take them all
	quick    time.Duration // a success within this time gives a tenth of a place back
	interval time.Duration // between two starts, by the rate

	tenths       int // of the places that it uses now
	taken        int // places
	retrying     int // those of them that retries have
	refusedAgain int // retries in a row; see singledOutAfter
	refusedFirst int // first attempts in a row; see crowdedAfter

	nextStart, restUntil, lastSent, lastAccepted time.Time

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
	l.tenths, l.refusedAgain = 10*l.most, 0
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

// notBefore returns the earliest time for the next start.
func (l *limit) notBefore() time.Time { return later(l.nextStart, l.restUntil) }

// take takes a place.
func (l *limit) take(now time.Time, retry bool) {
	l.taken++
	if retry {
		l.retrying++
	}
	if 0 < l.interval && l.interval < onTime {
		now = later(l.nextStart, now.Add(-timerSlack))
	}
	l.nextStart = now.Add(l.interval)
}

// leave gives a place back. If nothing was sent from it, as for an erased record, the next start need not wait.
func (l *limit) leave(retry, sent bool) {
	l.taken--
	if retry {
		l.retrying--
	}
	if !sent {
		l.nextStart = l.lastSent.Add(l.interval)
	}
}

// send returns the number of a request that is about to be sent from a place. It refuses a request that was held up
// since its place was taken, if another has just been sent: after a stall, all would otherwise go at once.
func (l *limit) send(now, taken time.Time) (request int64, ok bool) {
	if now.Sub(taken) > onTime && now.Sub(l.lastSent) < l.interval {
		return 0, false
	}
	l.newest++
	l.lastSent = now
	return l.newest, true
}

// learn takes in the result of an attempt, and reports whether it shows that the target is overloaded. past has the
// record's earlier failures, and is nil for a first attempt.
func (l *limit) learn(now time.Time, a *Attempt, past *failure) (overloaded bool) {
	if past == nil {
		l.countFirst(a)
	}
	switch {
	case a.Delivered():
		l.accepted, l.lastAccepted = max(l.accepted, a.request), now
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
	case l.follows && (a.busy() && l.refusedAgain < singledOutAfter || a.timedOut && l.accepted < a.request):
		isOwn := a.retryAfter > ownWait && now.Sub(l.lastAccepted) < shortestRest
		if l.places() < 2 && !isOwn {
			rest := min(max(a.retryAfter, shortestRest), longestRest)
			l.restUntil = later(l.restUntil, now.Add(rest))
		}
		l.tenths = max(10, l.tenths-10)
		return true
	}
	return false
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
