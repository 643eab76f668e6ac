package push

import (
	"math"
	"net/http"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// These constants control the adaptive gap between requests. Each success divides the gap by gapFactor, and
	// a gap below minGap becomes zero. A 429 or 503 multiplies the gap, starting from at least initialGap.
	gapFactor  = 1.02
	minGap     = time.Millisecond
	initialGap = 2 * time.Millisecond
	// A cooldown pauses all requests to an overloaded target. It starts in two cases:
	//
	//   - rejectionsBeforeCooldown new records in a row get a 429 or 503. The pause follows Retry-After, up to
	//     maxCooldown.
	//   - A request times out although the concurrency is already down to 1. The pause lasts for minCooldown.
	rejectionsBeforeCooldown = 3
	minCooldown              = time.Second
	maxCooldown              = 10 * time.Second
	// perKeyRetryAfterThreshold helps to detect per-customer rate limits. If a target that has just accepted
	// another record sends a Retry-After longer than this, it is assumed to throttle only that record's key,
	// and other keys are not slowed down. Waiting for retries to confirm the assumption would take too long.
	perKeyRetryAfterThreshold = time.Minute
	// perKeyRejectionThreshold helps to detect per-customer rate limits. Once this many retries have got a 429
	// or 503 while other records succeeded, the target is assumed to throttle only some record keys. Further
	// rejections then no longer lower the overall request rate.
	perKeyRejectionThreshold = 3
	// overloadRejectionThreshold is how many new records in a row must get a 429 or 503 to show that the whole
	// target is overloaded. The limiter then slows down all requests, even if it had earlier concluded that
	// only some record keys were throttled.
	overloadRejectionThreshold = 5
	// burstWindow allows for requests that overtake each other: two that start within this time may reach the
	// target in either order. After a timeout, another request's success shows that the target is keeping up
	// only if that request started at least burstWindow later.
	burstWindow = 250 * time.Millisecond
	// timerSlack is how late a timer is expected to fire. At high request rates, the limiter shortens the next
	// wait by up to this much, so that late timers do not lower the rate.
	timerSlack = 2 * time.Millisecond
	// sendDelayTolerance is how late a request may be sent after the rate limiter has approved it. A request
	// that is delayed for longer is checked against the rate limit again.
	sendDelayTolerance = 10 * timerSlack
)

// adaptiveLimiter limits the concurrency and request rate of one push subscription, across all partitions.
// Worker.mu guards it. It adapts to the target in two ways:
//
//   - Timeouts lower the concurrency limit, and fast successes raise it again. Otherwise a slow target would
//     build up a queue of requests that all time out.
//   - 429 and 503 responses widen the gap between requests, and successes narrow it. Lower concurrency would
//     not help against a rate limiter, which rejects closely spaced requests even if only one is in flight.
type adaptiveLimiter struct {
	maxPermits            int           // the configured maximum number of requests in flight
	adaptsConcurrency     bool          // if false, the concurrency limit is fixed, and retries may use all of it
	quickSuccessThreshold time.Duration // a success faster than this raises the concurrency limit by 0.1
	rateInterval          time.Duration // minimum time between requests under the configured rate limit, or 0

	gap                   time.Duration // minimum time between requests, adapted to 429 and 503 responses
	permitTenths          int           // the current concurrency limit, multiplied by ten
	permitsInUse          int
	retriesInFlight       int // number of requests in flight that are retries
	rejectedRetries       int // retries that got a 429 or 503 while other records succeeded
	rejectedFirstAttempts int // consecutive first attempts that got a 429 or 503

	nextStart, cooldownUntil, lastSent, lastAccepted time.Time
	latestAcceptedStart                              time.Time // the latest start time of any successful request

	// newestRequest is the sequence number of the latest request. Comparing sequence numbers shows whether a
	// successful request was sent before or after a given failure.
	newestRequest  int64
	newestAccepted int64 // the highest sequence number of any successful request
}

// applyConfig resets the adaptive limits for new settings. Requests that are already in flight still count
// against the new concurrency limit.
func (l *adaptiveLimiter) applyConfig(cfg *pushConfig) {
	l.maxPermits = cfg.permits
	l.adaptsConcurrency = !cfg.inOrder
	l.quickSuccessThreshold = cfg.target.Timeout / 2
	l.rateInterval = 0
	if cfg.target.Rate > 0 {
		l.rateInterval = time.Duration(float64(time.Second) / cfg.target.Rate)
	}

	l.gap = 0
	l.permitTenths = 10 * l.maxPermits
	l.rejectedRetries = 0
	l.nextStart = l.lastSent.Add(l.rateInterval)
	l.cooldownUntil = time.Time{}
}

// permits returns the current limit on requests in flight.
func (l *adaptiveLimiter) permits() int { return l.permitTenths / 10 }

// hasPermit reports whether the concurrency limit allows another request, separately for first attempts and
// retries. If only retries are in flight, one first attempt may exceed the adaptive limit, so that hanging
// retries cannot block all new records.
func (l *adaptiveLimiter) hasPermit() (forFirstAttempt, forRetry bool) {
	free := l.permitsInUse < l.permits()
	if !l.adaptsConcurrency {
		return free, free
	}

	onlyRetriesInFlight := l.permitsInUse == l.retriesInFlight
	forFirstAttempt = free || onlyRetriesInFlight && l.permitsInUse < l.maxPermits
	forRetry = free && window.MayRetry(l.retriesInFlight, l.permits())
	return forFirstAttempt, forRetry
}

// minRequestInterval returns the minimum time between the starts of two requests.
func (l *adaptiveLimiter) minRequestInterval() time.Duration { return max(l.rateInterval, l.gap) }

// earliestNextRequest returns the earliest time at which rate limiting and any cooldown allow another request.
func (l *adaptiveLimiter) earliestNextRequest() time.Time { return later(l.nextStart, l.cooldownUntil) }

// acquireRequestPermit counts one more request against the concurrency limit, and advances the earliest time
// for the next request. The caller must have checked hasPermit.
func (l *adaptiveLimiter) acquireRequestPermit(now time.Time, retry bool) {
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

// releaseRequestPermit stops counting a request against the concurrency limit. If the request was never sent,
// for example because its record was erased, it does not count against the rate limit either.
func (l *adaptiveLimiter) releaseRequestPermit(retry, sent bool) {
	l.permitsInUse--
	if retry {
		l.retriesInFlight--
	}
	if !sent {
		l.nextStart = l.lastSent.Add(l.minRequestInterval())
	}
}

// admitRequest makes the last rate-limit check before a request is sent, and assigns its sequence number. It
// rejects a request that was delayed and would now follow the previous one too closely. Without this check, all
// requests that were held up by a stall would go out in one burst.
func (l *adaptiveLimiter) admitRequest(now, acquiredAt time.Time) (requestNumber int64, ok bool) {
	if now.Sub(acquiredAt) > sendDelayTolerance && now.Sub(l.lastSent) < l.minRequestInterval() {
		return 0, false
	}
	l.newestRequest++
	l.lastSent = now
	return l.newestRequest, true
}

// recordAttempt adjusts the limits to the result of a delivery attempt. previous holds the record's earlier
// failures, and is nil for a first attempt. The result says whether the limiter slowed down for an overloaded
// target, and is always false if the configured concurrency is 1.
func (l *adaptiveLimiter) recordAttempt(now time.Time, a *Attempt, previous *failingRecord) (overloaded bool) {
	began := now.Add(-a.Duration)
	if previous == nil {
		l.trackConsecutiveRejections(a)
	}

	switch {
	case a.Delivered():
		l.newestAccepted = max(l.newestAccepted, a.requestNumber)
		l.lastAccepted = now
		l.latestAcceptedStart = later(l.latestAcceptedStart, began)
		l.decreaseRequestDelay()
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
		l.increaseRequestDelay(a.Status)
		if l.adaptsConcurrency && l.rejectedFirstAttempts >= rejectionsBeforeCooldown {
			l.cooldownUntil = later(l.cooldownUntil, now.Add(min(a.retryAfter, maxCooldown)))
		}
		return l.adaptsConcurrency
	case l.adaptsConcurrency && a.timedOut && l.latestAcceptedStart.Sub(began) < burstWindow:
		// The request timed out, and no clearly later request has succeeded. Assume that the whole target is
		// slow, not just this record, and lower the concurrency.
		if l.permits() < 2 {
			l.cooldownUntil = later(l.cooldownUntil, now.Add(minCooldown))
		}
		l.permitTenths = max(10, l.permitTenths-10)
		return true
	}
	return false
}

// isPerKeyThrottling reports whether a 429 or 503 appears to apply only to the record's key, such as one
// customer. Such a response must not slow down the other keys.
func (l *adaptiveLimiter) isPerKeyThrottling(now time.Time, a *Attempt) bool {
	return l.rejectedRetries >= perKeyRejectionThreshold ||
		a.retryAfter > perKeyRetryAfterThreshold && now.Sub(l.lastAccepted) < minCooldown
}

// increaseRequestDelay lengthens the pause between requests, by about 22% after a 429 and 4% after a 503. The
// step for 503 is small because one broken instance behind a load balancer returns 503 at any request rate.
// Each success shortens the pause by 2%, so delivery stays fast while fewer than a third of the requests get a
// 503.
func (l *adaptiveLimiter) increaseRequestDelay(status int) {
	successes, widest := 2.0, 250*time.Millisecond
	if status == http.StatusTooManyRequests {
		successes, widest = 10, time.Second
	}
	wider := time.Duration(float64(max(l.gap, initialGap)) * math.Pow(gapFactor, successes))
	l.gap = max(l.gap, min(wider, widest))
}

func (l *adaptiveLimiter) decreaseRequestDelay() {
	l.gap = time.Duration(float64(l.gap) / gapFactor)
	if l.gap < minGap {
		l.gap = 0
	}
}

func (l *adaptiveLimiter) trackConsecutiveRejections(a *Attempt) {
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
