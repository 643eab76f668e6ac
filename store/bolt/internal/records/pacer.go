package records

import "time"

const (
	// These bound the estimate of what compression costs, in nanoseconds per byte. The lower bound keeps a burst of
	// trivial data from looking like a light load. The upper one keeps a pause of the process from stopping
	// compression.
	minNanosPerByte = 3
	maxNanosPerByte = 20
	// maxOverload limits for how long a burst keeps compression off after it has ended.
	maxOverload = 100 * time.Millisecond
)

// A Pacer decides whether there is time to compress new batches before they are first written. Compression may take
// an eighth of the machine, and at most half of the time between two checkpoints. At higher rates it would slow the
// appends down, so it is left to online compaction.
type Pacer struct {
	timeShare    float64 // the fraction of one processor that compression may use
	nanosPerByte float64 // moving average
	lastAt       time.Duration
	overload     time.Duration // how much more time recent data would have needed than there was
}

// NewPacer returns a pacer for a machine with the given number of processors.
func NewPacer(processors int) Pacer {
	return Pacer{timeShare: min(float64(processors)/8, 0.5), nanosPerByte: minNanosPerByte}
}

// HasTime reports whether the bytes that have arrived since the previous call should be compressed. now is a
// monotonic time.
func (p *Pacer) HasTime(bytes int64, now time.Duration) bool {
	needed := time.Duration(float64(bytes) * p.nanosPerByte)
	available := time.Duration(float64(now-p.lastAt) * p.timeShare)
	p.lastAt = now

	p.overload = min(max(p.overload+needed-available, 0), maxOverload)
	if p.overload == 0 {
		return true
	}

	// Nothing is measured while compression is off, so an estimate that is too high has to fade by itself.
	p.nanosPerByte = max(0.99*p.nanosPerByte, minNanosPerByte)
	return false
}

// Observe records how long it took to compress some bytes.
func (p *Pacer) Observe(bytes int64, took time.Duration) {
	if bytes < RunBytes {
		return // too little to measure
	}

	sample := min(max(float64(took)/float64(bytes), minNanosPerByte), maxNanosPerByte)
	p.nanosPerByte += (sample - p.nanosPerByte) / 8
}
