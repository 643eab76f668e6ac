package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// statsWindowSeconds is how far back the rates of a [Condition] reach.
	statsWindowSeconds = 20
	// maxBusiestKeys is how many keys a [PartitionCondition] lists.
	maxBusiestKeys = 5
)

// Condition is how a push is doing. It has what is needed to tell a failing target from a failing or a busy key.
type Condition struct {
	Limit int // see [Worker.Limit]
	// Requests a second over the last 20 seconds: those that were accepted, and those that got 429 or 503 or timed out.
	Accepted, Refused float64
	// Overloaded says that the target has slowed the push down within that time, or that records still wait because it
	// did so earlier. LastOverload is the attempt.
	Overloaded   bool
	LastOverload Attempt
	// AtRate says that records are ready, and wait only for the push's own rate.
	AtRate bool
	// Starved says that places are free, but no record is ready, so more concurrency would not help.
	Starved bool
	// LastAccepted is when the target last accepted a request; zero if it never has.
	LastAccepted time.Time
	// FailedSince is how many different records have failed since then, and LastFailure the newest failure of all.
	FailedSince int
	LastFailure Attempt
	// Partitions has those that the worker holds.
	Partitions map[int]PartitionCondition
}

// PartitionCondition is the part of a [Condition] that concerns one partition.
type PartitionCondition struct {
	Open, Failing int // records
	// Full says that later records wait, because the window has no room and none of its untried records is ready.
	Full   bool
	Braked bool
	// The keys with the most open records, of all keys and of those whose first record has failed. The most come first.
	Busiest, BusiestFailing []window.Key
}

// attemptHistory is what a worker remembers of its recent attempts.
type attemptHistory struct {
	since   time.Time // of the settings
	seconds [statsWindowSeconds]attemptCounts

	newestAtLastSuccess       int64 // the number of the newest request when one was last accepted
	failedSinceSuccess        int
	lastFailure, lastOverload Attempt
}

// attemptCounts counts the attempts that have ended in one second.
type attemptCounts struct {
	second            int64 // after history.since
	accepted, refused int
}

// recordAttempt takes in the result of an attempt. past has the record's earlier failures, or is nil. The caller holds mu.
func (w *Worker) recordAttempt(a *Attempt, previous *failingRecord, retry bool) {
	now, h := time.Now(), &w.history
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
		h.lastFailure.Answer = "" // it may quote a record that is erased later
		if previous == nil || previous.newestAtLastFailure <= h.newestAtLastSuccess {
			h.failedSinceSuccess++
		}
	}
	if !retry {
		previous = nil // its failures were under an earlier lease, and the target may have changed since
	}
	if overloaded := w.limiter.recordAttempt(now, a, previous); overloaded {
		h.lastOverload = h.lastFailure
	}
}

// Limit returns how many requests the worker lets be under way now. That is less than the target's concurrency after
// timeouts.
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

// Condition returns how the push is doing. It looks at all keys that have open records.
func (w *Worker) Condition() Condition {
	w.mu.Lock()
	now, h := time.Now(), &w.history
	c := Condition{
		Limit: w.reportedConcurrencyLimit(), LastAccepted: w.limiter.lastAccepted, FailedSince: h.failedSinceSuccess, LastFailure: h.lastFailure,
		LastOverload: h.lastOverload, Overloaded: now.Sub(h.lastOverload.At.Add(h.lastOverload.Duration)) < statsWindowSeconds*time.Second,
		Partitions: map[int]PartitionCondition{},
	}
	c.Accepted, c.Refused = h.requestsPerSecond(now)
	hasPermit, _ := w.limiter.hasPermit()
	var pushers []*partitionPusher
	ready := false
	for _, pp := range w.pushers {
		pushers, ready = append(pushers, pp), ready || pp.window.Ready()
	}
	if waitsForSpacing := ready && hasPermit && now.Before(w.limiter.nextStart); waitsForSpacing {
		c.AtRate = w.limiter.rateInterval > 0 && w.limiter.rateInterval >= w.limiter.gap
		c.Overloaded = c.Overloaded || !c.AtRate
	}
	c.Starved = !ready && w.limiter.permitsInUse < w.limiter.maxPermits
	w.mu.Unlock()
	for _, pp := range pushers {
		c.Partitions[pp.Partition] = pp.currentCondition() // with the lock for each, so that requests go on in between
	}
	return c
}

// requestsPerSecond returns the attempts a second.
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

func (pp *partitionPusher) currentCondition() PartitionCondition {
	pp.w.mu.Lock()
	defer pp.w.mu.Unlock()
	c := PartitionCondition{Open: pp.window.Len(), Failing: pp.w.countFailingRecords(pp.Partition), Full: pp.isBlockedByFullWindow(), Braked: pp.isBreakerOpen()}
	for k := range pp.window.Keys() {
		c.Busiest = insertIntoTopKeys(c.Busiest, k)
		if k.Failures > 0 {
			c.BusiestFailing = insertIntoTopKeys(c.BusiestFailing, k)
		}
	}
	return c
}

// isBlockedByFullWindow reports whether the window holds later records up. Any backlog of few keys fills it, but that holds nobody up
// as long as untried records are ready and get through. The caller holds Worker.mu.
func (pp *partitionPusher) isBlockedByFullWindow() bool {
	return !pp.inOrder && pp.window.Room() == 0 && (pp.isBreakerOpen() || !pp.window.CanTake(false))
}

// insertIntoTopKeys puts a key into a list of those with the most records, if it belongs there.
func insertIntoTopKeys(top []window.Key, k window.Key) []window.Key {
	i, _ := slices.BinarySearchFunc(top, k, func(a, b window.Key) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.First, b.First))
	})
	if i == maxBusiestKeys {
		return top
	}
	top = slices.Insert(top, i, k)
	return top[:min(len(top), maxBusiestKeys)]
}
