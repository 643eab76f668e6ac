package delivery

import (
	"cmp"
	"slices"
	"time"
)

// dominance is how many times larger a rise must be than every fall, or a fall than every rise, to count as a trend.
// The lag of a consumer that keeps up still rises between its commits, and falls with each of them.
const dominance = 2

// A series holds the samples of one metric, oldest first. It is never empty.
type series []point

type point struct {
	at    time.Time
	value float64
}

// trend returns the change per second, which is 0 if the metric only goes up and down. known is false if the series
// spans less than [minTrendWindow].
func (s series) trend() (perSecond float64, known bool) {
	s = s.afterBurst().afterLastFallIfStalled()
	if s.span() < minTrendWindow {
		return 0, false
	}

	if rise, fall := s.swings(); max(rise, fall) <= dominance*min(rise, fall) {
		return 0, true
	}
	return (s[len(s)-1].value - s[0].value) / s.span().Seconds(), true
}

func (s series) span() time.Duration { return s[len(s)-1].at.Sub(s[0].at) }

// swings returns the largest rise from one point to a later one, and the largest fall.
func (s series) swings() (rise, fall float64) {
	lowest, highest := s[0].value, s[0].value
	for _, p := range s {
		lowest, highest = min(lowest, p.value), max(highest, p.value)
		rise, fall = max(rise, p.value-lowest), max(fall, highest-p.value)
	}
	return rise, fall
}

// afterBurst returns the series from its peak, if the fall since then is more than the usual up and down. A past burst
// says nothing about how fast the backlog drains.
func (s series) afterBurst() series {
	peak := slices.Index(s, slices.MaxFunc(s, func(a, b point) int { return cmp.Compare(a.value, b.value) }))
	_, fallBefore := s[:peak+1].swings()
	riseAfter, fallAfter := s[peak:].swings()

	if fallAfter > dominance*max(fallBefore, riseAfter) && s[peak:].span() >= minTrendWindow {
		return s[peak:]
	}
	return s
}

// afterLastFallIfStalled returns the series from its last fall, if the next one is long overdue. Otherwise a killed
// worker would appear to be catching up for another minute.
func (s series) afterLastFallIfStalled() series {
	lastFall, longestPause := 0, time.Duration(0)
	for i := 1; i < len(s); i++ {
		if s[i].value < s[i-1].value {
			longestPause = max(longestPause, s[lastFall:i+1].span())
			lastFall = i
		}
	}

	if s[lastFall:].span() >= max(maxCommitGap, 2*longestPause) {
		return s[lastFall:]
	}
	return s
}
