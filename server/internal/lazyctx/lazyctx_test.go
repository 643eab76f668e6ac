package lazyctx_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server/internal/lazyctx"
)

type valueKey struct{}

func describe(ctx context.Context, waits bool) string {
	deadline, _ := ctx.Deadline()
	text := fmt.Sprint(ctx.Err(), context.Cause(ctx), ctx.Value(valueKey{}), deadline)
	if waits {
		select {
		case <-ctx.Done():
			text += " done"
		default:
		}
	}
	return text
}

// Each seed ends a lazy and a standard context in the same way, and looks at them at random moments.
func TestTimeoutBehavesLikeTheStandardOne(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			root, cancelRoot := context.WithCancelCause(context.WithValue(t.Context(), valueKey{}, seed))
			defer cancelRoot(nil)
			parent, cancelParent := context.WithTimeout(root, time.Duration(1+2*random.IntN(2))*time.Second)
			defer cancelParent()
			standard, cancel := context.WithTimeout(parent, 2*time.Second)
			defer cancel()
			lazy := lazyctx.WithTimeout(parent, 2*time.Second)
			defer lazy.Release()

			got, want := context.Context(lazy), standard
			compare := func(when string) {
				waits := random.IntN(2) == 0
				if got, want := describe(got, waits), describe(want, waits); got != want {
					t.Fatalf("seed %d, %s: got %s, want %s", seed, when, got, want)
				}
			}
			switch random.IntN(3) {
			case 0:
				compare("at first")
			case 1:
				var cancelGot, cancelWant context.CancelFunc
				got, cancelGot = context.WithCancel(got)
				want, cancelWant = context.WithCancel(want)
				defer cancelGot()
				defer cancelWant()
			}
			switch random.IntN(3) {
			case 0:
				cancelRoot(errors.New("the client has gone"))
			case 1:
				lazy.Release()
				cancel()
			case 2:
				time.Sleep(2 * time.Second)
				synctest.Wait()
			}
			if got.Err() == nil {
				t.Fatalf("seed %d: the context has not ended", seed)
			}
			compare("at the end")
		})
	}
}

func TestReleaseWakesEveryWaiter(t *testing.T) {
	for range 200 {
		ctx := lazyctx.WithTimeout(t.Context(), time.Hour)
		var waiters sync.WaitGroup
		for range 3 {
			waiters.Go(func() {
				<-ctx.Done()
				if !errors.Is(ctx.Err(), context.Canceled) {
					t.Errorf("Err = %v after Done, want context.Canceled", ctx.Err())
				}
			})
		}
		ctx.Release()
		waiters.Wait()
	}
}

func TestContextThatNobodyWaitsForTakesOneAllocation(t *testing.T) {
	parent := t.Context()
	allocations := testing.AllocsPerRun(100, func() {
		ctx := lazyctx.WithTimeout(parent, time.Hour)
		defer ctx.Release()
		if ctx.Err() != nil || context.Cause(ctx) != nil || ctx.Value(valueKey{}) != nil {
			t.Error("the context has ended, or has a value")
		}
	})
	if allocations > 1 {
		t.Errorf("got %v allocations, want at most 1", allocations)
	}
}
