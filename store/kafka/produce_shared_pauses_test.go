package kafka

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSharingPausesGrowAndAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pauses sharingPauses
		slow, healthy := replicaSetKey{leader: 1}, replicaSetKey{leader: 2}
		wantPause := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			pauses.begin(slow)
			pauses.begin(slow) // a second request has timed out together with the first

			if pauses.isPaused(healthy) {
				t.Error("other replicas are paused too, want them to share requests")
			}
			for pauses.isPaused(slow) {
				time.Sleep(time.Second)
			}
			if got := time.Since(began); got != want {
				t.Errorf("the pause took %v, want %v", got, want)
			}
		}

		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			wantPause(seconds * time.Second)
		}

		time.Sleep(maxSharingPause)
		synctest.Wait()
		if n := len(pauses.byReplicas); n != 0 {
			t.Errorf("%d pauses are remembered after a quiet minute, want none", n)
		}
		wantPause(time.Second)
	})
}
