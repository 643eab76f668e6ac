package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// statsWindowSeconds is the length of the sliding window over which request rates are averaged.
	statsWindowSeconds = 20
	// maxBusiestKeys is how many of the record keys with the largest backlog are reported for each partition.
	maxBusiestKeys = 5
)

// Condition is a snapshot of a push subscription's health. It provides the data to tell whether delivery is
// slow because the whole target is failing, or because one record key is failing or has a large backlog.
type Condition struct {
	Limit int // the current concurrency limit, as returned by [Worker.Limit]
	// Accepted and Refused are requests per second over the last 20 seconds. Accepted counts successes, and
	// Refused counts 429s, 503s and timeouts.
	Accepted, Refused float64
	// Overloaded is true if delivery slowed down for an overloaded target within the last 20 seconds, or if an
	// earlier slowdown still delays records.
	Overloaded bool
	// LastOverload is the latest attempt that showed the target to be overloaded.
	LastOverload Attempt
	// AtRate is true if records are ready to send, and only the configured rate limit holds them back.
	AtRate bool
	// Starved is true if the push subscription is below its concurrency limit but has no record ready to send,
	// so raising the limit would not help.
	Starved bool
	// LastAccepted is when the target last accepted a request; zero if it never has.
	LastAccepted time.Time
	// FailedSince is the number of distinct records that have failed since the last successful request.
	FailedSince int
	// LastFailure is the most recent failed attempt.
	LastFailure Attempt
	// Partitions has an entry for each partition that the worker currently leases.
	Partitions map[int]PartitionCondition
}

// PartitionCondition is a snapshot of a push subscription's health in one partition.
type PartitionCondition struct {
	// Open counts the records that were read but not yet delivered. Failing counts the records being retried.
	Open, Failing int
	// Full is true if delivery is stalled because the partition has reached its limit of unfinished records.
	// Stalled means that none of those records is ready for a first attempt, or that the circuit breaker is
	// open.
	Full        bool
	BreakerOpen bool
	// Busiest lists the record keys with the most undelivered records, in descending order. BusiestFailing does
	// the same for only the keys whose first record has failed.
	Busiest, BusiestFailing []window.Key
}

// attemptHistory holds statistics on a worker's recent delivery attempts.
type attemptHistory struct {
	since   time.Time // when the statistics were last reset by a change of settings
	seconds [statsWindowSeconds]attemptCounts

	newestAtLastSuccess       int64 // how many requests had been sent when the latest successful response arrived
	failedSinceSuccess        int
	lastFailure, lastOverload Attempt
}

// attemptCounts counts the delivery attempts that finished within one second.
type attemptCounts struct {
	second            int64 // the second that these counts cover, measured from attemptHistory.since
	accepted, refused int
}

// recordAttempt updates the worker's statistics and its adaptive limiter with the result of a delivery attempt.
// previous holds the record's earlier failures, or is nil. The caller must hold w.mu.
func (w *Worker) recordAttempt(a *Attempt, previous *failingRecord, retry bool) {
	now := time.Now()
	h := &w.history
	if a.Status != 0 {
		w.gaveUpOnClosed = false
	}

	second := int64(now.Sub(h.since) / time.Second)
	t := &h.seconds[second%statsWindowSeconds]
	if t.second != second {
		*t = attemptCounts{second: second}
	}
	switch {
	case a.Delivered():
		t.accepted++
		h.newestAtLastSuccess, h.failedSinceSuccess = w.limiter.newestRequest, 0
	case a.isOverloadStatus(), a.timedOut:
		t.refused++
	}

	if !a.Delivered() {
		h.lastFailure = *a
		h.lastFailure.Answer = "" // do not retain the response body, which may quote a record that is later erased
		if previous == nil || previous.newestAtLastFailure <= h.newestAtLastSuccess {
			h.failedSinceSuccess++
		}
	}

	if !retry {
		// The record has not failed under the current partition lease, so the limiter treats this as a first
		// attempt. Failures under earlier leases are ignored, because the target may have changed since.
		previous = nil
	}
	if overloaded := w.limiter.recordAttempt(now, a, previous); overloaded {
		h.lastOverload = h.lastFailure
	}
}

// Limit returns the worker's current limit on requests in flight. After timeouts it is lower than the
// configured [Target.Concurrency].
func (w *Worker) Limit() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reportedConcurrencyLimit()
}

func (w *Worker) reportedConcurrencyLimit() int {
	if !w.limiter.adaptsConcurrency {
		return 1
	}
	return w.limiter.permits()
}

// Condition returns a snapshot of the push subscription's health. It takes time proportional to the number of
// record keys with undelivered records.
func (w *Worker) Condition() Condition {
	w.mu.Lock()
	now, h := time.Now(), &w.history
	c := Condition{
		Limit:        w.reportedConcurrencyLimit(),
		LastAccepted: w.limiter.lastAccepted,
		FailedSince:  h.failedSinceSuccess,
		LastFailure:  h.lastFailure,
		LastOverload: h.lastOverload,
		Overloaded:   now.Sub(h.lastOverload.At.Add(h.lastOverload.Duration)) < statsWindowSeconds*time.Second,
		Partitions:   map[int]PartitionCondition{},
	}
	c.Accepted, c.Refused = h.requestsPerSecond(now)

	hasPermit, _ := w.limiter.hasPermit()
	var pushers []*partitionPusher
	ready := false
	for _, pp := range w.pushers {
		pushers = append(pushers, pp)
		ready = ready || pp.window.Ready()
	}
	if waitsForSpacing := ready && hasPermit && now.Before(w.limiter.nextStart); waitsForSpacing {
		c.AtRate = w.limiter.rateInterval > 0 && w.limiter.rateInterval >= w.limiter.gap
		c.Overloaded = c.Overloaded || !c.AtRate
	}
	c.Starved = !ready && w.limiter.permitsInUse < w.limiter.maxPermits
	w.mu.Unlock()

	for _, pp := range pushers {
		// Lock separately for each partition, so that deliveries can continue in between.
		c.Partitions[pp.Partition] = pp.healthSnapshot()
	}
	return c
}

// requestsPerSecond returns the average rates of successful requests, and of throttled or timed-out requests,
// over the last statsWindowSeconds.
func (h *attemptHistory) requestsPerSecond(now time.Time) (accepted, refused float64) {
	elapsed := now.Sub(h.since)
	first := max(0, int64(elapsed/time.Second)-statsWindowSeconds+1)
	span := max(1, elapsed.Seconds()-float64(first))

	for _, t := range h.seconds {
		if t.second >= first {
			accepted += float64(t.accepted) / span
			refused += float64(t.refused) / span
		}
	}
	return accepted, refused
}

func (pp *partitionPusher) healthSnapshot() PartitionCondition {
	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	c := PartitionCondition{
		Open:        pp.window.Len(),
		Failing:     pp.w.countFailingRecords(pp.Partition),
		Full:        pp.isBlockedByInFlightLimit(),
		BreakerOpen: pp.isCircuitBreakerOpen(),
	}

	for k := range pp.window.Keys() {
		c.Busiest = insertIntoBusiestKeys(c.Busiest, k)
		if k.Failures > 0 {
			c.BusiestFailing = insertIntoBusiestKeys(c.BusiestFailing, k)
		}
	}
	return c
}

// isBlockedByInFlightLimit reports whether delivery is stalled because the partition has reached its limit of
// unfinished records. Reaching the limit is normal during a backlog, so it counts as a stall only if no record
// is ready for a first attempt, or the circuit breaker is open. The caller must hold Worker.mu.
func (pp *partitionPusher) isBlockedByInFlightLimit() bool {
	return !pp.inOrder && pp.window.Room() == 0 && (pp.isCircuitBreakerOpen() || !pp.window.CanTake(false))
}

// insertIntoBusiestKeys inserts k into a list of record keys sorted by descending record count, and keeps only the
// first maxBusiestKeys.
func insertIntoBusiestKeys(top []window.Key, k window.Key) []window.Key {
	i, _ := slices.BinarySearchFunc(top, k, func(a, b window.Key) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.First, b.First))
	})
	if i == maxBusiestKeys {
		return top
	}
	top = slices.Insert(top, i, k)
	return top[:min(len(top), maxBusiestKeys)]
}
