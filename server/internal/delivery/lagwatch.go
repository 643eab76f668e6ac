package delivery

import (
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

const (
	// trendTime is how far back the samples go from which the trend follows.
	trendTime = time.Minute
	// shortestTrend is the least time over which a trend is measured.
	shortestTrend = 3 * time.Second
	// recently is a little longer than a busy consumer may take between two commits.
	recently = 5 * time.Second
)

// lagWatch follows a consumer from look to look, for as long as it has a lag.
type lagWatch struct {
	began   time.Time
	samples []sample // oldest first
	// positions and generations are sums over the partitions, and only tell whether any of these has risen.
	positions, generations int64
	leasedUntil            time.Time // the latest end of a lease that any look has found
	// The last looks that found progress, and any change at all; zero if none has.
	progressed, changed time.Time
	overdueSince        time.Time // the first look of those in a row that found records overdue; zero if the last did not
	standstills         map[int]standstill
}

// sample is what a look has measured.
type sample struct {
	at     time.Time
	lag    int64
	waited time.Duration // by the oldest record
}

// follow takes in a look. It reports whether a worker holds a partition, and whether it has done anything since the
// last look. A lease that runs out is no sign of life.
func (b *lagWatch) follow(c *store.Consumer, now time.Time, waited time.Duration) (held, atWork bool) {
	var positions, generations int64
	leasedUntil := b.leasedUntil
	for i := range c.Partitions {
		p := &c.Partitions[i]
		positions, generations = positions+p.NextOffset+p.Done.Count(), generations+p.Generation
		leasedUntil, held = latest(leasedUntil, p.ExpiresAt), held || p.Holder != ""
	}
	if len(b.samples) > 0 {
		if positions > b.positions {
			b.progressed, b.changed = now, now
		} else if generations != b.generations || leasedUntil.After(b.leasedUntil) {
			b.changed = now
		}
	}
	b.positions, b.generations, b.leasedUntil = positions, generations, leasedUntil
	b.samples = append(b.samples, sample{now, lagOf(c), waited})
	for len(b.samples) > 2 && now.Sub(b.samples[1].at) >= trendTime {
		b.samples = b.samples[1:]
	}
	return held, held && b.changed.Equal(now)
}

func (b *lagWatch) last() sample { return b.samples[len(b.samples)-1] }
func (b *lagWatch) lag() int64   { return b.last().lag }

// recent returns the newest sample that is older than the last by [recently], or else the oldest.
func (b *lagWatch) recent() sample {
	for _, s := range slices.Backward(b.samples) {
		if b.last().at.Sub(s.at) >= recently {
			return s
		}
	}
	return b.samples[0]
}

// trend returns by how many records the lag grows in a second; nil while that is unknown.
func (b *lagWatch) trend() *float64 {
	perSecond, known := b.slope(func(s sample) float64 { return float64(s.lag) })
	if !known {
		return nil
	}
	return new(math.Round(100*perSecond) / 100)
}

// doneIn estimates when the consumer will have caught up; 0 unless both its lag and the wait of its oldest record are
// falling. The lag alone gives false hope: it falls quickly while all records but one customer's get through.
func (b *lagWatch) doneIn() time.Duration {
	lag, known := b.slope(func(s sample) float64 { return float64(s.lag) })
	wait, _ := b.slope(func(s sample) float64 { return s.waited.Seconds() })
	if !known || lag >= 0 || wait >= 0 {
		return 0
	}
	const longest = 365 * 24 * time.Hour // so that it fits
	seconds := max(1, float64(b.lag())/-lag, b.last().waited.Seconds()/-wait)
	return time.Duration(min(seconds, longest.Seconds())) * time.Second
}

// slope returns by how much a figure grows in a second, over [trendTime]. If the figure has only been falling since a
// peak, it measures from there: a burst that is over says nothing about when the rest will be done. And a fall that
// has ended does not count, or a worker that was killed would seem to catch up for another minute.
func (b *lagWatch) slope(figure func(sample) float64) (perSecond float64, known bool) {
	peak := len(b.samples) - 1
	for peak > 0 && figure(b.samples[peak-1]) >= figure(b.samples[peak]) {
		peak--
	}
	from, to := b.samples[0], b.last()
	if p := b.samples[peak]; figure(p) > figure(to) && to.at.Sub(p.at) >= shortestTrend {
		from = p
	}
	if r := b.recent(); figure(from) > figure(to) && figure(r) <= figure(to) && !r.at.Before(from.at) {
		from = r
	}
	passed := to.at.Sub(from.at)
	return (figure(to) - figure(from)) / passed.Seconds(), passed >= shortestTrend
}

func lagOf(c *store.Consumer) (lag int64) {
	for i := range c.Partitions {
		lag += c.Partitions[i].Lag
	}
	return lag
}
