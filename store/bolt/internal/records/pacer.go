package records

import "time"

const (
	// bytesPerSecondPerProcessor is the load up to which new batches are compressed at once. One processor
	// compresses about ten times as much, so this costs a tenth of the machine. The limit is fixed, because a
	// measured one would drop whenever other programs are busy, and make the use of the disk unpredictable.
	bytesPerSecondPerProcessor = 24 << 20
	// maxProcessors bounds that load, because one goroutine both compresses and writes a checkpoint.
	maxProcessors = 4
	// maxOverload limits for how long a burst keeps compression off after it has ended.
	maxOverload = 250 * time.Millisecond
)

// A Pacer decides whether there is time to compress new batches before they are first written. In a burst, that
// would slow the appends down, so it is left to online compaction.
type Pacer struct {
	maxBytesPerSecond float64
	lastAt            time.Duration
	overload          time.Duration // how far the recent load is ahead of the highest rate
}

// NewPacer returns a pacer for a machine with the given number of processors.
func NewPacer(processors int) Pacer {
	return Pacer{maxBytesPerSecond: float64(min(processors, maxProcessors) * bytesPerSecondPerProcessor)}
}

// HasTime reports whether the bytes that have arrived since the previous call should be compressed. now is a
// monotonic time.
func (p *Pacer) HasTime(bytes int64, now time.Duration) bool {
	needed := time.Duration(float64(bytes) / p.maxBytesPerSecond * float64(time.Second))
	available := now - p.lastAt
	p.lastAt = now

	p.overload = min(max(p.overload+needed-available, 0), maxOverload)
	return p.overload == 0
}
