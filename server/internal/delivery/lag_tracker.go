package delivery

import (
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// trendWindow is how far back the samples go from which the trend follows.
	trendWindow = time.Minute
	// minTrendWindow is the least time over which a trend is measured.
	minTrendWindow = 3 * time.Second
	// maxCommitGap is a little longer than a busy consumer may take between two commits.
	maxCommitGap = 5 * time.Second
)

// lagTracker follows a consumer from look to look, for as long as it has a lag.
type lagTracker struct {
	laggingSince time.Time
	samples      []lagSample // oldest first
	// positionSum and generations are sums over the partitions, and only tell whether any of these has risen.
	positionSum, generationSum int64
	leasedUntil                time.Time // the latest end of a lease that any look has found
	// The last looks that found progress, and any change at all; zero if none has.
	progressedAt, changedAt time.Time
	overdueSince            time.Time // the first look of those in a row that found records overdue; zero if the last did not
	stalls                  map[int]stalledPartition
}

// lagSample is what a look has measured.
type lagSample struct {
	at     time.Time
	lag    int64
	waited time.Duration // by the oldest record
}

// addSample takes in a look. It reports whether a worker holds a partition, and whether it has done anything since the
// last look. A lease that runs out is no sign of life.
func (t *lagTracker) addSample(c *store.Consumer, now time.Time, waited time.Duration) (leased, workerActive bool) {
	var positions, generations int64
	leasedUntil := t.leasedUntil
	for i := range c.Partitions {
		p := &c.Partitions[i]
		positions, generations = positions+p.NextOffset+p.Done.Count(), generations+p.Generation
		leasedUntil, leased = latest(leasedUntil, p.ExpiresAt), leased || p.Holder != ""
	}
	if len(t.samples) > 0 {
		if positions > t.positionSum {
			t.progressedAt, t.changedAt = now, now
		} else if generations != t.generationSum || leasedUntil.After(t.leasedUntil) {
			t.changedAt = now
		}
	}
	t.positionSum, t.generationSum, t.leasedUntil = positions, generations, leasedUntil
	t.samples = append(t.samples, lagSample{now, totalLag(c), waited})
	for len(t.samples) > 2 && now.Sub(t.samples[1].at) >= trendWindow {
		t.samples = t.samples[1:]
	}
	return leased, leased && t.changedAt.Equal(now)
}

func (t *lagTracker) lastSample() lagSample { return t.samples[len(t.samples)-1] }
func (t *lagTracker) lag() int64            { return t.lastSample().lag }

// recentBaselineSample returns the newest sample that is older than the last by [recently], or else the oldest.
func (t *lagTracker) recentBaselineSample() lagSample {
	for _, s := range slices.Backward(t.samples) {
		if t.lastSample().at.Sub(s.at) >= maxCommitGap {
			return s
		}
	}
	return t.samples[0]
}

// lagGrowthPerSecond returns by how many records the lag grows in a second; nil while that is unknown.
func (t *lagTracker) lagGrowthPerSecond() *float64 {
	perSecond, known := t.slope(func(s lagSample) float64 { return float64(s.lag) })
	if !known {
		return nil
	}
	return new(math.Round(100*perSecond) / 100)
}

// estimateCatchUpTime estimates when the consumer will have caught up; 0 unless both its lag and the wait of its oldest record are
// falling. The lag alone gives false hope: it falls quickly while all records but one customer's get through.
func (t *lagTracker) estimateCatchUpTime() time.Duration {
	lag, known := t.slope(func(s lagSample) float64 { return float64(s.lag) })
	wait, _ := t.slope(func(s lagSample) float64 { return s.waited.Seconds() })
	if !known || lag >= 0 || wait >= 0 {
		return 0
	}
	const longest = 365 * 24 * time.Hour // so that it fits
	seconds := max(1, float64(t.lag())/-lag, t.lastSample().waited.Seconds()/-wait)
	return time.Duration(min(seconds, longest.Seconds())) * time.Second
}

// slope returns by how much a figure grows in a second, over [trendTime]. If the figure has only been falling since a
// peak, it measures from there: a burst that is over says nothing about when the rest will be done. And a fall that
// has ended does not count, or a worker that was killed would seem to catch up for another minute.
func (t *lagTracker) slope(metric func(lagSample) float64) (perSecond float64, known bool) {
	peak := len(t.samples) - 1
	for peak > 0 && metric(t.samples[peak-1]) >= metric(t.samples[peak]) {
		peak--
	}
	from, to := t.samples[0], t.lastSample()
	if p := t.samples[peak]; metric(p) > metric(to) && to.at.Sub(p.at) >= minTrendWindow {
		from = p
	}
	if r := t.recentBaselineSample(); metric(from) > metric(to) && metric(r) <= metric(to) && !r.at.Before(from.at) {
		from = r
	}
	passed := to.at.Sub(from.at)
	return (metric(to) - metric(from)) / passed.Seconds(), passed >= minTrendWindow
}

func totalLag(c *store.Consumer) (lag int64) {
	for i := range c.Partitions {
		lag += c.Partitions[i].Lag
	}
	return lag
}
