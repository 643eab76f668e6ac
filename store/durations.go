package store

import (
	"math"
	"time"
)

// Durations is a latency histogram. The upper bound of each bucket is 2^(1/4) times that of the previous one,
// so quantiles are accurate to about 10 %. The first bucket counts durations up to 50 µs, and the last one
// those above 50 s.
type Durations [82]int64

const (
	firstBucketUpperBound = 50 * time.Microsecond
	bucketsPerOctave      = 4
)

// DurationBucket returns the index of a duration's bucket in [Durations].
func DurationBucket(d time.Duration) int {
	if d <= firstBucketUpperBound {
		return 0
	}
	i := int(math.Ceil(bucketsPerOctave * math.Log2(float64(d)/float64(firstBucketUpperBound))))
	return min(i, len(Durations{})-1)
}

func histogramUpperBoundNanos(bucketIndex int) float64 {
	return float64(firstBucketUpperBound) * math.Exp2(float64(bucketIndex)/bucketsPerOctave)
}

// DurationBound returns the upper bound of bucket i of the [Durations] histogram. octave reports whether the
// bound is 50 µs times a power of two. The last bucket is unbounded, so ignore the limit returned for it.
func DurationBound(i int) (limit time.Duration, octave bool) {
	last := len(Durations{}) - 1
	return time.Duration(histogramUpperBoundNanos(i)), i < last && i%bucketsPerOctave == 0
}

// Since returns the histogram of the durations recorded since before, an earlier copy of d.
func (d *Durations) Since(before *Durations) Durations {
	var out Durations
	for i := range d {
		out[i] = d[i] - before[i]
	}
	return out
}

// Quantile estimates the q-quantile, with q from 0 to 1. It returns 0 if nothing was counted.
func (d *Durations) Quantile(q float64) time.Duration {
	total := int64(0)
	for _, n := range d {
		total += n
	}
	if total == 0 {
		return 0
	}

	rank := q * float64(total)
	below := 0.0
	for i, n := range d {
		if below+float64(n) < rank || n == 0 {
			below += float64(n)
			continue
		}

		low := 0.0
		if i > 0 {
			low = histogramUpperBoundNanos(i - 1)
		}
		return time.Duration(low + (histogramUpperBoundNanos(i)-low)*(rank-below)/float64(n))
	}
	return time.Duration(histogramUpperBoundNanos(len(d) - 1))
}
