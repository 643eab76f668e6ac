package request

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A caller that uses too much memory disconnects only its own slow clients. That also holds when several callers need
// memory at once, and while they wait for it.
func TestGreedyCallersCutOffOnlyThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryPool(100, 0, time.Millisecond, "full")
		hold := func(caller *atomic.Int64, n int64) *Exchange {
			x := &Exchange{}
			x.responseMemory.pool = m
			x.responseMemory.callerUsage.Store(caller)
			if !x.responseMemory.tryGrow(n) {
				t.Fatalf("tryGrow(%d) = false, want true", n)
			}
			return x
		}
		var fast, slow atomic.Int64
		hold(&fast, 30)
		x := hold(&slow, 30)
		x.responseMemory.markBlockedOnClientIO(x)
		time.Sleep(time.Second)

		go func() { _ = m.available.Acquire(t.Context(), 50) }() // later requests wait behind it
		synctest.Wait()
		if err := hold(&fast, 0).responseMemory.grow(t.Context(), 1, true); err == nil || m.disconnected.Load() != 0 {
			t.Errorf("grow = %v after %d disconnections, want an error and none", err, m.disconnected.Load())
		}
		if m.disconnectSlowClients(&fast) || !m.disconnectSlowClients(&slow) {
			t.Error("one caller got the result of another's scan, want only the slow caller's client disconnected")
		}
	})
}

// A large body that waits for memory must not keep small ones from using what is free.
func TestWaitingLargeBodyDoesNotBlockSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryPool(100, 0, time.Millisecond, "full")
		slow, large, small := reservation{pool: m}, reservation{pool: m}, reservation{pool: m}
		slow.tryGrow(20)
		// As if it had just been cut off.
		m.scanResults, m.scanResultsSince = map[*atomic.Int64]bool{nil: true}, time.Now()
		grown := make(chan error)
		go func() { grown <- large.grow(t.Context(), 90, false) }()
		synctest.Wait()
		if !small.tryGrow(1) {
			t.Error("tryGrow(1) = false while a large body waits, want true")
		}

		slow.shrinkTo(0)
		if err := <-grown; err != nil {
			t.Error(err)
		}
	})
}

// Even with the least memory, one caller cannot take all of it with a large compressed body.
func TestLargestBodyLeavesRoom(t *testing.T) {
	const maxBody = 16 << 20
	m := newMemoryPool(MinBodyMemory(maxBody), 0, time.Second, "full")
	for _, n := range []int64{m.size / 4, 2 * (maxBody + maxCompressionOverhead), m.size / 9} {
		if h := (reservation{pool: m}); !h.tryGrow(n) {
			t.Errorf("tryGrow(%d) = false, want true", n)
		}
	}
}

// In the last eighth of a pool, a caller gets more only while it holds less than is left.
func TestReserveIsForSmallCallers(t *testing.T) {
	t.Parallel()
	m := newMemoryPool(80, 0, time.Second, "full")
	var large, medium, small atomic.Int64
	for i, c := range []struct {
		caller *atomic.Int64
		n      int64
		want   bool
	}{
		{&large, 55, true},
		{&medium, 12, true},
		{&small, 2, true},
		{&large, 2, false},
		{&medium, 2, false},
		{&small, 2, true},
	} {
		h := reservation{pool: m}
		h.callerUsage.Store(c.caller)
		if h.tryGrow(c.n) != c.want {
			t.Errorf("step %d: tryGrow(%d) = %t, want %t", i, c.n, !c.want, c.want)
		}
	}
}
