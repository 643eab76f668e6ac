package push

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/window"
)

const (
	// tallySeconds is how far back the rates of a [Condition] reach.
	tallySeconds = 20
	// busiestKeys is how many keys a [PartitionCondition] lists.
	busiestKeys = 5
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

// history is what a worker remembers of its recent attempts.
type history struct {
	since   time.Time // of the settings
	seconds [tallySeconds]tally

	newestThen                int64 // the number of the newest request when one was last accepted
	failedSince               int
	lastFailure, lastOverload Attempt
}

// tally counts the attempts that have ended in one second.
type tally struct {
	second            int64 // after history.since
	accepted, refused int
}

// learn takes in the result of an attempt. past has the record's earlier failures, or is nil. The caller holds mu.
func (w *Worker) learn(a *Attempt, past *failure, retry bool) {
	now, h := time.Now(), &w.history
	if a.Status != 0 {
		w.gaveUpOnClosed = false
	}
	second := int64(now.Sub(h.since) / time.Second)
	t := &h.seconds[second%tallySeconds]
	if t.second != second {
		*t = tally{second: second}
	}
	switch {
	case a.Delivered():
		t.accepted++
		h.newestThen, h.failedSince = w.limit.newest, 0
	case a.busy(), a.timedOut:
		t.refused++
	}
	if !a.Delivered() {
		h.lastFailure = *a
		h.lastFailure.Answer = "" // it may quote a record that is erased later
		if past == nil || past.lastFailed <= h.newestThen {
			h.failedSince++
		}
	}
	if !retry {
		past = nil // its failures were under an earlier lease, and the target may have changed since
	}
	if overloaded := w.limit.learn(now, a, past); overloaded {
		h.lastOverload = h.lastFailure
	}
}

// Limit returns how many requests the worker lets be under way now. That is less than the target's concurrency after
// timeouts.
func (w *Worker) Limit() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.shownLimit()
}

func (w *Worker) shownLimit() int {
	if !w.limit.follows {
		return 1
	}
	return w.limit.places()
}

// Condition returns how the push is doing. It looks at all keys that have open records.
func (w *Worker) Condition() Condition {
	w.mu.Lock()
	now, h := time.Now(), &w.history
	c := Condition{
		Limit: w.shownLimit(), LastAccepted: w.limit.lastAccepted, FailedSince: h.failedSince, LastFailure: h.lastFailure,
		LastOverload: h.lastOverload, Overloaded: now.Sub(h.lastOverload.At.Add(h.lastOverload.Duration)) < tallySeconds*time.Second,
		Partitions: map[int]PartitionCondition{},
	}
	c.Accepted, c.Refused = h.rates(now)
	hasPlace, _ := w.limit.hasPlace()
	var lanes []*lane
	ready := false
	for _, l := range w.lanes {
		lanes, ready = append(lanes, l), ready || l.window.Ready()
	}
	if waitsForSpacing := ready && hasPlace && now.Before(w.limit.nextStart); waitsForSpacing {
		c.AtRate = w.limit.interval > 0 && w.limit.interval >= w.limit.gap
		c.Overloaded = c.Overloaded || !c.AtRate
	}
	c.Starved = !ready && w.limit.taken < w.limit.most
	w.mu.Unlock()
	for _, l := range lanes {
		c.Partitions[l.Partition] = l.condition() // with the lock for each, so that requests go on in between
	}
	return c
}

// rates returns the attempts a second.
func (h *history) rates(now time.Time) (accepted, refused float64) {
	elapsed := now.Sub(h.since)
	first := max(0, int64(elapsed/time.Second)-tallySeconds+1)
	span := max(1, elapsed.Seconds()-float64(first))
	for _, t := range h.seconds {
		if t.second >= first {
			accepted += float64(t.accepted) / span
			refused += float64(t.refused) / span
		}
	}
	return accepted, refused
}

func (l *lane) condition() PartitionCondition {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	c := PartitionCondition{Open: l.window.Len(), Failing: l.w.failingIn(l.Partition), Full: l.isFull(), Braked: l.isBraked()}
	for k := range l.window.Keys() {
		c.Busiest = rank(c.Busiest, k)
		if k.Failures > 0 {
			c.BusiestFailing = rank(c.BusiestFailing, k)
		}
	}
	return c
}

// isFull reports whether the window holds later records up. Any backlog of few keys fills it, but that holds nobody up
// as long as untried records are ready and get through. The caller holds Worker.mu.
func (l *lane) isFull() bool {
	return !l.inOrder && l.window.Room() == 0 && (l.isBraked() || !l.window.CanTake(false))
}

// rank puts a key into a list of those with the most records, if it belongs there.
func rank(top []window.Key, k window.Key) []window.Key {
	i, _ := slices.BinarySearchFunc(top, k, func(a, b window.Key) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.First, b.First))
	})
	if i == busiestKeys {
		return top
	}
	top = slices.Insert(top, i, k)
	return top[:min(len(top), busiestKeys)]
}
