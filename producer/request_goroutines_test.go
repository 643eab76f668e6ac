package producer

import (
	"sync"
	"testing"
	"testing/synctest"
)

func TestRequestGoroutinesAreReusedAndLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group sync.WaitGroup
		stopped, release := make(chan struct{}), make(chan struct{})
		g := newRequestGoroutines(&group, stopped)
		wantIdle := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			if got := g.idle.Load(); got != want {
				t.Errorf("%s, %d goroutines are idle, want %d", when, got, want)
			}
		}

		for range 100 {
			g.start(func() { <-release })
		}
		wantIdle("during a burst", 0)

		close(release)
		wantIdle("after it", maxIdleRequestGoroutines)

		g.start(func() { <-stopped })
		wantIdle("during one further request", maxIdleRequestGoroutines-1)

		close(stopped)
		group.Wait()
	})
}
