// Package clock gives a store its arrival timestamps, and measures how much time has really passed since them.
// Start reading at [Clock].
//
// Retention and expiry delete data by its age. If ages came from the wall clock, setting it a year ahead for a
// moment would delete a year of records.
package clock

import (
	"slices"
	"sync"
	"time"
)

// Clock provides arrival timestamps, which never decrease, and ages, which count only time that has really
// passed. It combines the wall clock, which may be wrong and may be set, with a monotonic clock, which cannot
// be set and stops while the machine sleeps.
//
// If the wall clock is behind the arrival time, the arrival time advances at 90% of the monotonic clock's speed
// until the wall clock catches up. If the wall clock leaps ahead of the monotonic clock, the Clock records a
// [Jump], and excludes it from ages. Other times that the store reports, such as that of a commit or the end of a
// lease, are as far ahead as the arrival time. A record from before a jump seems to have waited longer for its
// consumers, by the size of the jump.
type Clock struct {
	wall      func() time.Time
	monotonic func() time.Duration

	mu            sync.Mutex
	last          int64         // the newest timestamp issued (Unix ms)
	lastMonotonic time.Duration // the monotonic clock reading that corresponds to the newest timestamp
	// anchor and monotonicAnchor are a timestamp and a monotonic clock reading from the same moment, both in
	// milliseconds. A wall clock jump is detected by comparing how far the two clocks have advanced since then.
	anchor, monotonicAnchor int64
	jumps                   []Jump // copy-on-write, because readers use the slice after unlocking
}

// Jump records a forward jump of the wall clock. At is the first timestamp after the jump, and Excess is how
// much further timestamps advanced than real time did. Both are in milliseconds.
type Jump struct {
	At     int64 `json:"at"`
	Excess int64 `json:"excess"`
}

// Row is the clock's persistent state, as stored in the bbolt file.
type Row struct {
	Last  int64  `json:"last"`
	Jumps []Jump `json:"jumps"`
}

const (
	// jumpThresholdMs is how much further the wall clock may advance than the monotonic clock before the
	// difference counts as a jump. Gradual adjustments of the wall clock stay below it.
	jumpThresholdMs = 2000
	// maxCountedDowntimeMs caps how much of the time between a shutdown and the next startup counts towards the
	// age of data, because the wall clock may have been wrong at either moment.
	maxCountedDowntimeMs = 15 * 60 * 1000
	// maxJumps limits how many wall clock jumps are remembered. Beyond the limit, the two oldest are merged,
	// which makes data that arrived between them seem younger than it is.
	maxJumps = 1000
	// maxTimestampMs is the end of the year 9999. RFC 3339 cannot express later times, so clients could not
	// parse them.
	maxTimestampMs = 253_402_300_799_999
)

// New returns a clock that reads the given time sources. Call [Clock.Start] or [Clock.Set] before using it.
func New(wall func() time.Time, monotonic func() time.Duration) *Clock {
	return &Clock{wall: wall, monotonic: monotonic}
}

// Start initialises the clock from its last saved state. Downtime beyond maxCountedDowntimeMs is recorded as a
// clock jump, so it does not count towards the age of data.
func (c *Clock) Start(saved Row) {
	latest, jumps := saved.Last, saved.Jumps
	c.mu.Lock()
	defer c.mu.Unlock()

	c.lastMonotonic = c.monotonic()
	c.last = max(latest, c.wall().UnixMilli())
	c.jumps = jumps
	if downtime := c.last - latest; latest > 0 && downtime > maxCountedDowntimeMs {
		c.recordWallClockJump(Jump{At: c.last, Excess: downtime - maxCountedDowntimeMs})
	}
	c.anchor, c.monotonicAnchor = c.last, c.lastMonotonic.Milliseconds()
}

// Set replaces the clock's state with another server's, so that a standby can mirror its primary. While the
// clock mirrors another, only Row, Age and Ahead may be used to read it.
func (c *Clock) Set(row Row) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.jumps = row.Last, row.Jumps
}

// Now returns the timestamp for data that arrives now, in Unix milliseconds. The result never decreases.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()

	passed := max(c.monotonic(), c.lastMonotonic)
	monotonic := passed.Milliseconds()
	minAdvance := c.minTimestampAdvance(passed)
	if now := c.wall().UnixMilli(); now >= c.last+minAdvance.Milliseconds() {
		c.last, c.lastMonotonic = now, passed
	} else {
		c.last += minAdvance.Milliseconds()
		// minAdvance is 90% of the elapsed time, rounded down to milliseconds. Consume only the elapsed time
		// that it accounts for, so that frequent calls do not lose time to rounding.
		c.lastMonotonic += minAdvance * 10 / 9
	}

	switch ahead := c.last - c.anchor - (monotonic - c.monotonicAnchor); {
	case ahead > jumpThresholdMs:
		c.recordWallClockJump(Jump{At: c.last, Excess: ahead})
		fallthrough
	case ahead < 0:
		c.anchor, c.monotonicAnchor = c.last, monotonic
	}
	return c.last
}

// minTimestampAdvance returns 90% of the real time since the last timestamp, in whole milliseconds. Timestamps
// advance by at least that much, so that they do not stand still after the wall clock is set back. The caller
// must hold c.mu.
func (c *Clock) minTimestampAdvance(monotonic time.Duration) time.Duration {
	return (max(monotonic-c.lastMonotonic, 0) * 9 / 10).Truncate(time.Millisecond)
}

// Ahead returns how far the store's timestamps are ahead of the wall clock, without advancing the clock. A lead
// of up to jumpThresholdMs counts as 0, because on a busy machine the delay between reading the monotonic clock
// and the wall clock causes small differences.
func (c *Clock) Ahead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	arrival := time.UnixMilli(c.last).Add(c.minTimestampAdvance(c.monotonic()))
	if ahead := arrival.Sub(c.wall()); ahead > jumpThresholdMs*time.Millisecond {
		return ahead
	}
	return 0
}

func (c *Clock) recordWallClockJump(j Jump) {
	jumps := append(slices.Clip(c.jumps), j)
	if len(jumps) > maxJumps {
		jumps[1].Excess += jumps[0].Excess
		jumps = jumps[1:]
	}
	c.jumps = jumps
}

// Row returns the clock's state for saving in the bbolt file.
func (c *Clock) Row() Row {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Row{Last: c.last, Jumps: c.jumps}
}

// Age returns the milliseconds that really passed between two timestamps, excluding wall clock jumps.
func (c *Clock) Age(from, to int64) int64 { return c.Row().Age(from, to) }

// Age is like [Clock.Age], but takes no lock. It is right for timestamps that were issued before the row was taken.
func (r Row) Age(from, to int64) int64 {
	jumps := r.Jumps
	age := to - from
	for i := len(jumps) - 1; i >= 0 && jumps[i].At > from; i-- {
		if jumps[i].At <= to {
			age -= jumps[i].Excess
		}
	}
	return max(age, 0)
}

// After returns the timestamp at which data that arrived at from reaches the given age, allowing for the wall
// clock jumps so far. All values are in milliseconds.
func (c *Clock) After(from, age int64) int64 {
	at := from + age
	for _, j := range c.Row().Jumps {
		if j.At > from && j.At <= at+j.Excess {
			at += j.Excess
		}
	}
	return min(at, maxTimestampMs)
}
