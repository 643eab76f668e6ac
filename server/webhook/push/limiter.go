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
	gapFactor  = 1.02
	minGap     = time.Millisecond
	initialGap = 2 * time.Millisecond
	// The push rests for the Retry-After of the restAfter-th refusal in a row, up to longestRest. A timeout on its last
	// place makes it rest for shortestRest.
	rejectionsBeforeCooldown = 3
	minCooldown              = time.Second
	maxCooldown              = 10 * time.Second
	// A Retry-After above ownWait, from a target that has just accepted another record, is one customer's. Its retries
	// come too late to show that, and each of its records would make all other customers rest.
	perKeyRetryAfterThreshold = time.Minute
	// perKeyRejectionThreshold is how many retries must be refused again, while the target accepts other records, before 429 and
	// 503 are taken to concern only some customers.
	perKeyRejectionThreshold = 3
	// overloadRejectionThreshold is how many first attempts must be refused in a row to undo that. A target that is always full
	// refuses every retry too, and the push would otherwise never slow down again.
	overloadRejectionThreshold = 5
	// Requests that begin within sameBurst reach the target in any order. So if it has accepted the last of them, it may
	// still be too slow for all the others.
	burstWindow = 250 * time.Millisecond
	// timerSlack is how late a timer may fire. At a high rate, the limit makes up for that much.
	timerSlack = 2 * time.Millisecond
	// sendDelayTolerance is how long reading a record may take without disturbing the spacing of requests.
	sendDelayTolerance = 10 * timerSlack
)

// adaptiveLimiter says when a push may start a request, in all partitions together. It follows the target in two ways:
//
//   - Timeouts take places away, and quick successes give them back. Otherwise a slow target would get ever more
//     requests that it can only answer too late.
//   - 429 and 503 widen the gap between starts, and successes narrow it. Fewer places would not help against a rate
//     limiter, which refuses a request that closely follows another even if only one is under way.
type adaptiveLimiter struct {
	maxPermits            int           // places
	adaptsConcurrency     bool          // false: there are always that many, and retries may take them all
	quickSuccessThreshold time.Duration // a success within this time gives a tenth of a place back
	rateInterval          time.Duration // between two starts, by the rate

	gap                   time.Duration // between two starts, by the refusals
	permitTenths          int           // of the places that it uses now
	permitsInUse          int           // places
	retriesInFlight       int           // those of them that retries have
	rejectedRetries       int           // retries in a row; see singledOutAfter
	rejectedFirstAttempts int           // first attempts in a row; see crowdedAfter

	nextStart, cooldownUntil, lastSent, lastAccepted time.Time
	latestAcceptedStart                              time.Time // the latest start of an accepted request

	// Requests are numbered, to tell whether the target refuses one record or all of them.
	newestRequest  int64
	newestAccepted int64 // the highest number of an accepted request
}

// applyConfig starts afresh with new settings. The places that are taken stay so, or their requests would come on top.
func (l *adaptiveLimiter) applyConfig(cfg *pushConfig) {
	l.maxPermits, l.adaptsConcurrency, l.quickSuccessThreshold, l.rateInterval = cfg.permits, !cfg.inOrder, cfg.target.Timeout/2, 0
	if cfg.target.Rate > 0 {
		l.rateInterval = time.Duration(float64(time.Second) / cfg.target.Rate)
	}
	l.gap, l.permitTenths, l.rejectedRetries = 0, 10*l.maxPermits, 0
	l.nextStart, l.cooldownUntil = l.lastSent.Add(l.rateInterval), time.Time{}
}

// permits returns how many places the push uses now.
func (l *adaptiveLimiter) permits() int { return l.permitTenths / 10 }

// hasPermit reports whether there is a place for a first attempt, and for a retry. One first attempt may always be under
// way, because retries that hang would otherwise stop the push.
func (l *adaptiveLimiter) hasPermit() (first, retry bool) {
	free := l.permitsInUse < l.permits()
	if !l.adaptsConcurrency {
		return free, free
	}
	return free || l.permitsInUse == l.retriesInFlight && l.permitsInUse < l.maxPermits, free && window.MayRetry(l.retriesInFlight, l.permits())
}

// minRequestInterval returns the least time between two starts.
func (l *adaptiveLimiter) minRequestInterval() time.Duration { return max(l.rateInterval, l.gap) }

// earliestNextRequest returns the earliest time for the next start.
func (l *adaptiveLimiter) earliestNextRequest() time.Time { return later(l.nextStart, l.cooldownUntil) }

// acquirePermit takes a place.
func (l *adaptiveLimiter) acquirePermit(now time.Time, retry bool) {
	l.permitsInUse++
	if retry {
		l.retriesInFlight++
	}
	spacing := l.minRequestInterval()
	if 0 < spacing && spacing < sendDelayTolerance {
		now = later(l.nextStart, now.Add(-timerSlack))
	}
	l.nextStart = now.Add(spacing)
}

// releasePermit gives a place back. If nothing was sent from it, as for an erased record, the next start need not wait.
func (l *adaptiveLimiter) releasePermit(retry, sent bool) {
	l.permitsInUse--
	if retry {
		l.retriesInFlight--
	}
	if !sent {
		l.nextStart = l.lastSent.Add(l.minRequestInterval())
	}
}

// admitRequest returns the number of a request that is about to be sent from a place. It refuses a request that was held up
// since its place was taken, if another has just been sent: after a stall, all would otherwise go at once.
func (l *adaptiveLimiter) admitRequest(now, acquiredAt time.Time) (request int64, ok bool) {
	if now.Sub(acquiredAt) > sendDelayTolerance && now.Sub(l.lastSent) < l.minRequestInterval() {
		return 0, false
	}
	l.newestRequest++
	l.lastSent = now
	return l.newestRequest, true
}

// recordAttempt takes in the result of an attempt, and reports whether it shows that the target is overloaded. past has the
// record's earlier failures, and is nil for a first attempt.
func (l *adaptiveLimiter) recordAttempt(now time.Time, a *Attempt, previous *failingRecord) (overloaded bool) {
	began := now.Add(-a.Duration)
	if previous == nil {
		l.countFirstAttempt(a)
	}
	switch {
	case a.Delivered():
		l.newestAccepted, l.lastAccepted = max(l.newestAccepted, a.requestNumber), now
		l.latestAcceptedStart = later(l.latestAcceptedStart, began)
		l.narrowRequestGap()
		if a.Duration < l.quickSuccessThreshold {
			l.permitTenths = min(10*l.maxPermits, l.permitTenths+1)
		}
		if previous != nil && previous.firstWasOverload {
			l.rejectedRetries = 0
		}
	case previous != nil:
		if a.isOverloadStatus() && l.newestAccepted > previous.newestAtLastFailure {
			l.rejectedRetries++
		}
	case a.isOverloadStatus() && !l.isPerKeyThrottling(now, a):
		l.widenRequestGap(a.Status)
		if l.adaptsConcurrency && l.rejectedFirstAttempts >= rejectionsBeforeCooldown {
			l.cooldownUntil = later(l.cooldownUntil, now.Add(min(a.retryAfter, maxCooldown)))
		}
		return l.adaptsConcurrency
	case l.adaptsConcurrency && a.timedOut && l.latestAcceptedStart.Sub(began) < burstWindow: // otherwise only this record hangs
		if l.permits() < 2 {
			l.cooldownUntil = later(l.cooldownUntil, now.Add(minCooldown))
		}
		l.permitTenths = max(10, l.permitTenths-10)
		return true
	}
	return false
}

// isPerKeyThrottling reports whether a 429 or 503 is about its record's key, and so must not slow the other keys down.
func (l *adaptiveLimiter) isPerKeyThrottling(now time.Time, a *Attempt) bool {
	return l.rejectedRetries >= perKeyRejectionThreshold || a.retryAfter > perKeyRetryAfterThreshold && now.Sub(l.lastAccepted) < minCooldown
}

// widenRequestGap undoes ten successes for a 429, but only two for a 503. A 503 also comes at any rate from a broken instance
// behind a balancer, and the gap stays small as long as fewer than a third of the requests go there.
func (l *adaptiveLimiter) widenRequestGap(status int) {
	successes, widest := 2.0, 250*time.Millisecond
	if status == http.StatusTooManyRequests {
		successes, widest = 10, time.Second
	}
	wider := time.Duration(float64(max(l.gap, initialGap)) * math.Pow(gapFactor, successes))
	l.gap = max(l.gap, min(wider, widest))
}

func (l *adaptiveLimiter) narrowRequestGap() {
	l.gap = time.Duration(float64(l.gap) / gapFactor)
	if l.gap < minGap {
		l.gap = 0
	}
}

func (l *adaptiveLimiter) countFirstAttempt(a *Attempt) {
	if !a.isOverloadStatus() {
		l.rejectedFirstAttempts = 0
		return
	}
	l.rejectedFirstAttempts++
	if l.rejectedFirstAttempts >= overloadRejectionThreshold {
		l.rejectedRetries = 0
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
