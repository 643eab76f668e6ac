package delivery

import (
	"math"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// trendWindow is how long lag samples are kept for computing a consumer's lag trend.
	trendWindow = time.Minute
	// minTrendWindow is the shortest time span over which a lag trend is computed.
	minTrendWindow = 3 * time.Second
	// maxCommitGap is slightly longer than the time that a busy consumer may take between two offset commits.
	maxCommitGap = 5 * time.Second
)

// A lagTracker records a consumer's lag and progress across scans. It is discarded when the lag reaches zero.
type lagTracker struct {
	laggingSince time.Time
	samples      []lagSample // oldest first
	// positionSum adds up the committed offsets of all partitions, and the number of records finished out of
	// order. If it grows between two scans, the consumer has made progress.
	positionSum int64
	// generationSum adds up the lease generations of all partitions. It changes when a worker takes a new lease.
	generationSum int64
	leasedUntil   time.Time // the latest expiry of a partition lease that any scan has seen
	progressedAt  time.Time // when an offset commit was last seen, or zero if never
	changedAt     time.Time // when an offset commit, new lease or lease renewal was last seen, or zero if never
	// overdueSince is when the age of the consumer's oldest unprocessed record was first seen to reach the
	// alert threshold, [Config.StuckAfter]. It is zero while the age is below the threshold.
	overdueSince time.Time
	stalls       map[int]stalledPartition
}

// A lagSample is a consumer's lag as measured by one scan.
type lagSample struct {
	at     time.Time
	lag    int64
	waited time.Duration // the age of the oldest unprocessed record
}

// addSample records the consumer's current lag and progress.
//
// leased is true if a worker holds a partition lease. workerActive also requires a sign of life since the
// previous sample: an offset commit, a new lease or a lease renewal.
func (t *lagTracker) addSample(
	c *store.Consumer, now time.Time, oldestRecordAge time.Duration,
) (leased, workerActive bool) {
	var positions, generations int64
	leasedUntil := t.leasedUntil
	for i := range c.Partitions {
		p := &c.Partitions[i]
		positions += p.NextOffset + p.Done.Count()
		generations += p.Generation
		leasedUntil = latestTime(leasedUntil, p.ExpiresAt)
		leased = leased || p.Holder != ""
	}

	if len(t.samples) > 0 {
		if positions > t.positionSum {
			t.progressedAt, t.changedAt = now, now
		} else if generations != t.generationSum || leasedUntil.After(t.leasedUntil) {
			t.changedAt = now
		}
	}
	t.positionSum, t.generationSum, t.leasedUntil = positions, generations, leasedUntil

	t.samples = append(t.samples, lagSample{now, totalLag(c), oldestRecordAge})
	for len(t.samples) > 2 && now.Sub(t.samples[1].at) >= trendWindow {
		t.samples = t.samples[1:]
	}
	return leased, leased && t.changedAt.Equal(now)
}

func (t *lagTracker) lastSample() lagSample { return t.samples[len(t.samples)-1] }
func (t *lagTracker) lag() int64            { return t.lastSample().lag }

// lagGrowthPerSecond returns the change of the lag in records per second, or nil if the samples span too little
// time.
func (t *lagTracker) lagGrowthPerSecond() *float64 {
	perSecond, known := t.rateOfChange(func(s lagSample) float64 { return float64(s.lag) })
	if !known {
		return nil
	}
	return new(math.Round(100*perSecond) / 100)
}

// estimateCatchUpTime estimates how long the consumer needs to reach zero lag. It returns 0 unless both the lag
// and the age of the oldest unprocessed record are falling. The lag alone would mislead, because it also falls
// quickly while the records of one key are stuck and all others succeed.
func (t *lagTracker) estimateCatchUpTime() time.Duration {
	lag, known := t.rateOfChange(func(s lagSample) float64 { return float64(s.lag) })
	wait, _ := t.rateOfChange(func(s lagSample) float64 { return s.waited.Seconds() })
	if !known || lag >= 0 || wait >= 0 {
		return 0
	}

	const longest = 365 * 24 * time.Hour // The cap keeps the estimate from overflowing a time.Duration.
	seconds := max(1, float64(t.lag())/-lag, t.lastSample().waited.Seconds()/-wait)
	return time.Duration(min(seconds, longest.Seconds())) * time.Second
}

// rateOfChange returns the trend of a metric, such as the lag, over [trendWindow]. See [series.trend].
func (t *lagTracker) rateOfChange(metric func(lagSample) float64) (perSecond float64, known bool) {
	s := make(series, len(t.samples))
	for i, sample := range t.samples {
		s[i] = point{sample.at, metric(sample)}
	}
	return s.trend()
}

func totalLag(c *store.Consumer) (lag int64) {
	for i := range c.Partitions {
		lag += c.Partitions[i].Lag
	}
	return lag
}
