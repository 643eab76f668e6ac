package delivery

import (
	"cmp"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestLagGrowthPerSecond(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		lags []int64 // two seconds apart
		want float64
	}{
		{"after a burst", []int64{10, 2000, 5000, 4990, 4980}, -5},
		{"after the worker was killed", []int64{500, 400, 300, 300, 300, 300}, 0},
		{"growing", []int64{100, 130, 120, 160}, 10},
		{"committing in batches", []int64{100, 150, 200, 100, 150, 200, 100}, 0},
	} {
		var b lagTracker
		for i, lag := range c.lags {
			b.samples = append(b.samples, lagSample{at: time.Unix(2*int64(i), 0), lag: lag})
			if i < 2 && b.lagGrowthPerSecond() != nil {
				t.Errorf("%s: got a trend after %d samples, want none yet", c.name, i+1)
			}
		}
		if got := *b.lagGrowthPerSecond(); got != c.want {
			t.Errorf("%s: %v a second, want %v", c.name, got, c.want)
		}
	}
}

// The lag of a worker that commits rarely goes up and down, but its trend stays the same from one scan to the next.
func TestTrendIsSteadyBetweenCommits(t *testing.T) {
	t.Parallel()
	const arrivalsPerSecond = 50
	for _, secondsPerCommit := range []int64{4, 5, 7, 12} {
		for _, c := range []struct {
			handledPerSecond int64
			wantSign         int
		}{{50, 0}, {20, 1}, {90, -1}} {
			var b lagTracker
			for second := int64(0); second < 200; second += 2 {
				handled := second / secondsPerCommit * secondsPerCommit * c.handledPerSecond
				lag := 10_000 + second*arrivalsPerSecond - handled
				b.addSample(&store.Consumer{Partitions: []store.ConsumerPosition{{Lag: lag}}}, time.Unix(second, 0), 0)

				if second < 3*secondsPerCommit {
					continue
				}
				if got := *b.lagGrowthPerSecond(); cmp.Compare(got, 0) != c.wantSign {
					t.Errorf("handling %d a second with a commit every %d s: the trend after %d s is %v, want the sign %d",
						c.handledPerSecond, secondsPerCommit, second, got, c.wantSign)
				}
			}
		}
	}
}

// The time at which a consumer will catch up is estimated only while the age of its oldest waiting record is falling.
func TestEstimateNeedsAFallingAge(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name        string
		lags, waits []int64 // two seconds apart; waits are in seconds
		want        time.Duration
	}{
		{"catching up", []int64{400, 380, 360, 340}, []int64{40, 38, 36, 34}, 34 * time.Second},
		{"the wait falls more slowly than the lag", []int64{400, 300, 200, 100}, []int64{40, 38, 36, 34}, 34 * time.Second},
		{"one customer fails", []int64{400, 300, 200, 10}, []int64{40, 42, 44, 46}, 0},
		{"killed on the way", []int64{400, 300, 200, 200, 200, 200}, []int64{40, 30, 20, 22, 24, 26}, 0},
		{"more arrives than is done", []int64{100, 200, 300, 400}, []int64{40, 38, 36, 34}, 0},
	} {
		var b lagTracker
		for i, lag := range c.lags {
			b.samples = append(b.samples, lagSample{time.Unix(2*int64(i), 0), lag, time.Duration(c.waits[i]) * time.Second})
		}
		if got := b.estimateCatchUpTime(); got != c.want {
			t.Errorf("%s: done in %v, want %v", c.name, got, c.want)
		}
	}
}

func TestFailingAndBusyConsumersComeBeforeForgottenOnes(t *testing.T) {
	t.Parallel()
	l := &scan{now: time.Now(), stuckAfter: time.Minute}
	add := func(name string, age time.Duration, s consumerStatus) {
		s.id.name, s.oldest, s.lagTracker = name, l.now.Add(-age), &lagTracker{samples: []lagSample{{lag: 1}}}
		l.behind = append(l.behind, s)
	}

	for range maxListedConsumers {
		add("forgotten", 100*time.Hour, consumerStatus{})
	}
	add("busy", time.Second, consumerStatus{leased: true})
	add("slow", time.Hour, consumerStatus{leased: true})
	add("dead", time.Minute, consumerStatus{hasFinding: true})

	got := l.mostDelayedConsumers()
	if len(got) != maxListedConsumers {
		t.Fatalf("got %d consumers, want %d", len(got), maxListedConsumers)
	}
	if got[0].Name != "dead" || got[1].Name != "slow" || got[2].Name != "busy" {
		t.Errorf("the first consumers are %+v, want dead, slow and busy", got[:3])
	}
}
