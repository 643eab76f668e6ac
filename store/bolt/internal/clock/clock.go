// Package clock keeps the time of a store: when a change arrived, and how long ago that really was.
//
// Retention and expiry delete data by its age. If ages came from the wall clock, setting it a year ahead for a moment
// would delete a year of records.
package clock

import (
	"slices"
	"sync"
	"time"
)

// Clock provides arrival times, which never go back, and ages, which count only time that has really
// passed. It reads two clocks: the wall clock, which may be wrong and may be set, and a steady one,
// which cannot be set and stops while the machine sleeps. If the wall clock is behind the arrival time,
// the arrival time runs slightly slower than the steady clock until the wall clock has caught up. If the
// wall clock gets ahead of the steady one, that is a jump. Nothing ages by a jump.
type Clock struct {
	wall      func() time.Time
	monotonic func() time.Duration

	mu            sync.Mutex
	last          int64         // the newest arrival time (ms)
	lastMonotonic time.Duration // the steady clock at that time
	// anchor is an arrival time, and steadyAnchor the steady clock at that time. Since then the arrival
	// time has gained at most jumpFrom on the steady clock.
	anchor, monotonicAnchor int64
	jumps                   []Jump // replaced, never changed
}

// Jump means that at the arrival time At, arrival times moved ahead by Excess more than the time that
// had really passed. Both are in milliseconds.
type Jump struct {
	At     int64 `json:"at"`
	Excess int64 `json:"excess"`
}

// Row is the clock's row in the file.
type Row struct {
	Last  int64  `json:"last"`
	Jumps []Jump `json:"jumps"`
}

const (
	// jumpThresholdMs is how much arrival times may gain on the steady clock before it counts as a jump.
	// Gradual adjustments of the wall clock stay below it.
	jumpThresholdMs = 2000
	// maxCountedDowntimeMs is how much of the time between two runs counts at most, because the wall clock may
	// have been wrong in either run.
	maxCountedDowntimeMs = 15 * 60 * 1000
	// maxJumps limits the list. Beyond it, the two oldest jumps are merged. What arrived between them
	// then counts as younger than it is.
	maxJumps = 1000
	// maxTimestampMs is the end of the year 9999 (ms). RFC 3339 has no later times, so clients could not read them.
	maxTimestampMs = 253_402_300_799_999
)

// New returns a clock that has not been started.
func New(wall func() time.Time, monotonic func() time.Duration) *Clock {
	return &Clock{wall: wall, monotonic: monotonic}
}

// Start starts the clock of a store from the row that was saved last.
func (c *Clock) Start(saved Row) {
	latest, jumps := saved.Last, saved.Jumps
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastMonotonic = c.monotonic()
	c.last, c.jumps = max(latest, c.wall().UnixMilli()), jumps
	if downtime := c.last - latest; latest > 0 && downtime > maxCountedDowntimeMs {
		c.recordJump(Jump{At: c.last, Excess: downtime - maxCountedDowntimeMs})
	}
	c.anchor, c.monotonicAnchor = c.last, c.lastMonotonic.Milliseconds()
}

// Set makes it the clock of another server, of which only Row, Age and Ahead may be asked.
func (c *Clock) Set(row Row) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.jumps = row.Last, row.Jumps
}

// Now returns the current arrival time.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := max(c.monotonic(), c.lastMonotonic)
	monotonic := passed.Milliseconds()
	minAdvance := c.minAdvance(passed)
	if now := c.wall().UnixMilli(); now >= c.last+minAdvance.Milliseconds() {
		c.last, c.lastMonotonic = now, passed
	} else {
		c.last += minAdvance.Milliseconds()
		c.lastMonotonic += minAdvance * 10 / 9 // the rest, less than a millisecond, counts next time
	}
	switch ahead := c.last - c.anchor - (monotonic - c.monotonicAnchor); {
	case ahead > jumpThresholdMs:
		c.recordJump(Jump{At: c.last, Excess: ahead})
		fallthrough
	case ahead < 0:
		c.anchor, c.monotonicAnchor = c.last, monotonic
	}
	return c.last
}

// minAdvance returns by how much the arrival time has advanced at a reading of the steady clock, even if the wall clock
// is behind. The caller holds mu.
func (c *Clock) minAdvance(monotonic time.Duration) time.Duration {
	return (max(monotonic-c.lastMonotonic, 0) * 9 / 10).Truncate(time.Millisecond)
}

// Ahead returns how far the arrival time is ahead of the wall clock. It does not advance the clock. A lead of up to
// jumpFrom counts as 0, because on a busy machine the delay between reading the two clocks causes small ones.
func (c *Clock) Ahead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	arrival := time.UnixMilli(c.last).Add(c.minAdvance(c.monotonic()))
	if ahead := arrival.Sub(c.wall()); ahead > jumpThresholdMs*time.Millisecond {
		return ahead
	}
	return 0
}

func (c *Clock) recordJump(j Jump) {
	jumps := append(slices.Clip(c.jumps), j)
	if len(jumps) > maxJumps {
		jumps[1].Excess += jumps[0].Excess
		jumps = jumps[1:]
	}
	c.jumps = jumps
}

// Row returns the row for the file.
func (c *Clock) Row() Row {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Row{Last: c.last, Jumps: c.jumps}
}

// Age returns the time that has really passed between two arrival times (ms).
func (c *Clock) Age(from, to int64) int64 {
	jumps := c.Row().Jumps
	age := to - from
	for i := len(jumps) - 1; i >= 0 && jumps[i].At > from; i-- {
		if jumps[i].At <= to {
			age -= jumps[i].Excess
		}
	}
	return max(age, 0)
}

// After returns the arrival time at which something that arrived at from reaches an age, given the jumps
// so far (all in ms).
func (c *Clock) After(from, age int64) int64 {
	at := from + age
	for _, j := range c.Row().Jumps {
		if j.At > from && j.At <= at+j.Excess {
			at += j.Excess
		}
	}
	return min(at, maxTimestampMs)
}
