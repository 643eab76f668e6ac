package kafka

import "time"

// ageOf returns the time since t by the monotonic clock or the wall clock, whichever says more. Use it for everything
// that is remembered about Kafka. The monotonic clock stops while the machine is suspended, so [time.Since] would call
// an entry from before the suspension fresh. The wall clock alone would do the same after it was set back.
func ageOf(t time.Time) time.Duration {
	now := time.Now()
	return max(now.Sub(t), now.Round(0).Sub(t))
}

// isAfterByBothClocks reports whether t is after u by the monotonic clock and by the wall clock; see [ageOf].
func isAfterByBothClocks(t, u time.Time) bool { return t.After(u) && t.Round(0).After(u) }

// withMonotonicReading prepares a timestamp from Kafka for [ageOf]. A timestamp in the future, which comes from a clock
// that is ahead of ours, becomes the present.
func withMonotonicReading(timestamp time.Time) time.Time {
	now := time.Now()
	return now.Add(-max(now.Sub(timestamp), 0))
}
