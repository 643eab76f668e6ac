package request

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestGreedyCallersCutOffOnlyThemselves: also when several look for room at once, and while they wait for it.
func TestGreedyCallersCutOffOnlyThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryPool(100, 0, time.Millisecond, "full")
		hold := func(caller *atomic.Int64, n int64) *Exchange {
			x := &Exchange{}
			x.responseMemory.pool = m
			x.responseMemory.callerUsage.Store(caller)
			if !x.responseMemory.tryGrow(n) {
				t.Fatalf("no room for %d", n)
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
			t.Errorf("%v; clients of others were cut off %d times", err, m.disconnected.Load())
		}
		if m.disconnectSlowClients(&fast) || !m.disconnectSlowClients(&slow) {
			t.Error("one caller got the result of another's search")
		}
	})
}

// A large body that waits for memory must not keep small ones from using what is free.
func TestLargeBodyBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryPool(100, 0, time.Millisecond, "full")
		slow, large, small := reservation{pool: m}, reservation{pool: m}, reservation{pool: m}
		slow.tryGrow(20)
		m.scanResults, m.scanResultsSince = map[*atomic.Int64]bool{nil: true}, time.Now() // as if it had just been cut off
		grown := make(chan error)
		go func() { grown <- large.grow(t.Context(), 90, false) }()
		synctest.Wait()
		if !small.tryGrow(1) {
			t.Error("the small one is refused")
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
			t.Errorf("no room for %d bytes", n)
		}
	}
}

// TestReserveIsForSmallCallers: in the last eighth of a pool, a caller gets more only while it holds less than is left.
func TestReserveIsForSmallCallers(t *testing.T) {
	t.Parallel()
	m := newMemoryPool(80, 0, time.Second, "full")
	var large, medium, small atomic.Int64
	for i, c := range []struct {
		caller *atomic.Int64
		n      int64
		want   bool
	}{{&large, 55, true}, {&medium, 12, true}, {&small, 2, true}, {&large, 2, false}, {&medium, 2, false}, {&small, 2, true}} {
		h := reservation{pool: m}
		if h.callerUsage.Store(c.caller); h.tryGrow(c.n) != c.want {
			t.Errorf("step %d: %t", i, !c.want)
		}
	}
}
