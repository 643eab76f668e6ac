package fair

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// admitted reports whether the gate admits a caller without another one leaving. It must run in a synctest bubble.
func admitted(ctx context.Context, t *testing.T, g *Gate, caller string, size int64) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := g.Enter(ctx, caller, size)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	return err == nil
}

func TestLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		open, strict := NewGate(Limits{Each: 2, All: 12}), NewGate(Limits{Each: 1, Anonymous: 1})
		for i, c := range []struct {
			gate   *Gate
			ctx    context.Context
			caller string
			size   int64
			want   bool
		}{
			{open, ctx, "ann", 2, true},
			{open, ctx, "ann", 1, false},
			{open, InLane(ctx, "idle"), "ann", 2, true},
			{open, InLane(ctx, "idle"), "ann", 1, false},
			{open, ForAll(ctx), "ann", 3, true},
			{open, ctx, "", 4, true},
			{open, ctx, "bob", 2, false}, // only 1 is left of All
			{open, ctx, "bob", 1, true},  // the refusal has left nothing behind
			{strict, ctx, "", 1, true},
			{strict, ctx, "", 1, false},
			{strict, ForAll(ctx), "ann", 1, false},
			{strict, ctx, "ann", 1, true},
		} {
			if got := admitted(c.ctx, t, c.gate, c.caller, c.size); got != c.want {
				t.Errorf("step %d: caller %q with size %d: admitted = %t, want %t", i, c.caller, c.size, got, c.want)
			}
		}
	})
}

// A caller with many requests has only its share of them ahead of another caller.
func TestFloodDoesNotDelayOtherCallers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(Limits{Each: 1, All: 1})
		first, _ := g.TryEnter("flood", 1)
		if _, ok := g.TryEnter("modest", 1); ok {
			t.Fatal("the gate admitted a second caller, want only one")
		}

		var order []string
		for _, caller := range []string{"flood", "flood", "flood", "modest"} {
			go func() {
				p, _ := g.Enter(t.Context(), caller, 1)
				order = append(order, caller)
				p.Leave()
			}()
			synctest.Wait()
		}

		first.Leave()
		synctest.Wait()
		if want := []string{"modest", "flood", "flood", "flood"}; !slices.Equal(order, want) {
			t.Errorf("the callers entered in the order %q, want %q", order, want)
		}
		if len(g.limiters) != 0 {
			t.Errorf("an empty gate remembers %d callers, want 0", len(g.limiters))
		}

		Pass{}.Leave() // The zero Pass must not panic.
	})
}

func TestHasRoom(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		all, own int
		want     bool
	}{{69, 69, true}, {70, 70, false}, {70, 10, false}, {70, 9, true}, {79, 0, true}, {80, 0, false}} {
		if got := HasRoom(80, c.all, c.own); got != c.want {
			t.Errorf("HasRoom(80, %d, %d) = %t, want %t", c.all, c.own, got, c.want)
		}
	}
}
