package kafka

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestExpiryFallsAtOnceAndRisesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker expiryTracker
		for i, step := range []struct {
			after   time.Duration
			setting string
			want    producerExpiry
		}{
			{0, "", producerExpiry{24 * time.Hour, true}},
			{time.Minute, "604800000", producerExpiry{7 * 24 * time.Hour, false}},
			{time.Second, "5000", producerExpiry{5 * time.Second, false}},
			{time.Minute, "3600000", producerExpiry{5 * time.Second, false}},
			{10 * time.Minute, "3600000", producerExpiry{time.Hour, false}},
			{time.Second, "", producerExpiry{time.Hour, true}},
		} {
			time.Sleep(step.after)
			if !tracker.isPollDue() {
				t.Fatalf("step %d: no poll is due after %v, want one", i, step.after)
			}

			tracker.observe(map[string]string{producerIDExpiration: step.setting})
			if got := tracker.current(); got != step.want {
				t.Errorf("step %d: the expiry is %+v, want %+v", i, got, step.want)
			}
		}

		if tracker.isPollDue() {
			t.Error("a poll is due right after a denial, want a pause")
		}
	})
}
