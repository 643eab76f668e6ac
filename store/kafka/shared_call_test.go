package kafka

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// numberedCalls returns a function that takes this long, and returns how many calls had started when it started.
func numberedCalls(duration time.Duration) func(context.Context) (int64, error) {
	var started atomic.Int64
	return func(ctx context.Context) (int64, error) {
		number := started.Add(1)
		select {
		case <-time.After(duration):
			return number, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

func TestCallersShareOnlyACallThatStartsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls sharedCalls[string, int64]
		fn := numberedCalls(100 * time.Millisecond)

		got := make([]int64, 4)
		var callers sync.WaitGroup
		for i := range got {
			callers.Go(func() { got[i], _ = calls.do(t.Context(), "key", fn) })
			time.Sleep(10 * time.Millisecond)
		}
		callers.Wait()

		if want := []int64{1, 2, 2, 2}; !slices.Equal(got, want) {
			t.Errorf("the callers got the calls %v, want %v", got, want)
		}
		if len(calls.latest) > 0 {
			t.Errorf("%d keys are left, want none", len(calls.latest))
		}
	})
}

func TestSharedCallOutlivesTheCallerThatStartedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls sharedCalls[string, int64]
		fn := numberedCalls(time.Second)
		impatient, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()

		go func() {
			if _, err := calls.doAfter(impatient, "key", time.Millisecond, fn); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the first caller got %v, want its deadline", err)
			}
		}()
		synctest.Wait()

		if got, err := calls.do(t.Context(), "key", fn); got != 1 || err != nil {
			t.Errorf("the second caller got %d, %v; want the result of call 1", got, err)
		}
	})
}

func TestStuckSharedCallDelaysTheNextOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls sharedCalls[string, int64]
		go func() { _, _ = calls.do(t.Context(), "key", numberedCalls(time.Hour)) }()
		synctest.Wait()

		start := time.Now()
		_, err := calls.do(t.Context(), "key", numberedCalls(0))

		if waited := time.Since(start); err != nil || waited > maxSharedCallDelay {
			t.Errorf("got %v after %v, want success within %v", err, waited, maxSharedCallDelay)
		}
	})
}
