package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestGreedyCallersCutOffOnlyThemselves: also when several look for room at once, and while they wait for it.
func TestGreedyCallersCutOffOnlyThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(100, 0, time.Millisecond, "full")
		hold := func(caller *atomic.Int64, n int64) *exchange {
			x := &exchange{}
			x.answer.of = m
			x.answer.all.Store(caller)
			if !x.answer.try(n) {
				t.Fatalf("no room for %d", n)
			}
			return x
		}
		var fast, slow atomic.Int64
		hold(&fast, 30)
		x := hold(&slow, 30)
		x.answer.waitForClient(x)
		time.Sleep(time.Second)

		go func() { _ = m.room.Acquire(t.Context(), 50) }() // later requests wait behind it
		synctest.Wait()
		if err := hold(&fast, 0).answer.grow(t.Context(), 1, true); err == nil || m.cutOff.Load() != 0 {
			t.Errorf("%v; clients of others were cut off %d times", err, m.cutOff.Load())
		}
		if m.makeRoom(&fast) || !m.makeRoom(&slow) {
			t.Error("one caller got the result of another's search")
		}
	})
}

// A large body that waits for memory must not keep small ones from using what is free.
func TestLargeBodyBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(100, 0, time.Millisecond, "full")
		slow, large, small := holding{of: m}, holding{of: m}, holding{of: m}
		slow.try(20)
		m.found, m.cleared = map[*atomic.Int64]bool{nil: true}, time.Now() // as if it had just been cut off
		grown := make(chan error)
		go func() { grown <- large.grow(t.Context(), 90, false) }()
		synctest.Wait()
		if !small.try(1) {
			t.Error("the small one is refused")
		}
		slow.release(0)
		if err := <-grown; err != nil {
			t.Error(err)
		}
	})
}

// Even with the least memory, one caller cannot take all of it with a large compressed body.
func TestLargestBodyLeavesRoom(t *testing.T) {
	o := Options{BodyMemory: 1}.withDefaults()
	m := newMemory(o.BodyMemory, 0, time.Second, "full")
	for _, n := range []int64{m.size / 4, 2 * (o.MaxBodyBytes + codingOverhead), m.size / 9} {
		if h := (holding{of: m}); !h.try(n) {
			t.Errorf("no room for %d bytes", n)
		}
	}
}
