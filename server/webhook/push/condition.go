package push

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

// maxBusiestKeys is how many of the record keys with the largest backlog are reported for each partition.
const maxBusiestKeys = 5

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
	// GaveUpOnClosed is true if a record was given up because the target closed the connection, and the target has
	// not responded since. Further closed connections then make no dead letter.
	GaveUpOnClosed bool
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
	HasUntried  bool // a record is ready for its first attempt
	// Busiest lists the record keys with the most undelivered records, in descending order. BusiestFailing does
	// the same for only the keys whose first record has failed.
	Busiest, BusiestFailing []window.Key
}

// Limit returns the worker's current limit on requests in flight. After timeouts it is lower than the
// configured [Target.Concurrency].
func (w *Worker) Limit() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reportedConcurrencyLimit()
}

// reportedConcurrencyLimit is [Worker.Limit] for a caller that holds w.mu.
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
	c := w.overallCondition(time.Now())
	pushers := slices.Collect(maps.Values(w.pushers))
	w.mu.Unlock()

	// Each partition takes the lock again, so that deliveries can continue in between.
	c.Partitions = map[int]PartitionCondition{}
	for _, pp := range pushers {
		c.Partitions[pp.Partition] = pp.condition()
	}
	return c
}

// overallCondition returns a [Condition] without its partitions. The caller must hold w.mu.
func (w *Worker) overallCondition(now time.Time) Condition {
	history, limiter := &w.history, &w.limiter
	accepted, refused := history.requestsPerSecond(now)

	// The limiter spaces requests for two reasons: the configured rate, and a target that was overloaded.
	hasReadyRecord := w.hasReadyRecord()
	hasPermit, _ := limiter.hasPermit()
	waitsForSpacing := hasReadyRecord && hasPermit && now.Before(limiter.nextStart)
	isSpacedByRate := limiter.rateInterval > 0 && limiter.rateInterval >= limiter.gap

	return Condition{
		Limit:          w.reportedConcurrencyLimit(),
		Accepted:       accepted,
		Refused:        refused,
		Overloaded:     history.hasRecentOverload(now) || waitsForSpacing && !isSpacedByRate,
		LastOverload:   history.lastOverload,
		AtRate:         waitsForSpacing && isSpacedByRate,
		Starved:        !hasReadyRecord && limiter.permitsInUse < limiter.maxPermits,
		LastAccepted:   limiter.lastAccepted,
		FailedSince:    history.failedSinceSuccess,
		LastFailure:    history.lastFailure,
		GaveUpOnClosed: w.gaveUpOnClosed,
	}
}

// hasReadyRecord reports whether any partition has a record that could be sent now. The caller must hold w.mu.
func (w *Worker) hasReadyRecord() bool {
	for _, pp := range w.pushers {
		if pp.window.Ready() {
			return true
		}
	}
	return false
}

// condition returns a snapshot of the partition's health. The caller must not hold Worker.mu.
func (pp *partitionPusher) condition() PartitionCondition {
	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()

	c := PartitionCondition{
		Open:        pp.window.Len(),
		Failing:     pp.w.countFailingRecords(pp.Partition),
		Full:        pp.isBlockedByInFlightLimit(),
		BreakerOpen: pp.isCircuitBreakerOpen(),
		HasUntried:  pp.window.CanTake(false),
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
