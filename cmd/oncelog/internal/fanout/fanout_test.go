package fanout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncelog/oncelog/producer"
)

func TestResultsKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := Numbers(3 * Width)
		got, err := Map(t.Context(), items, func(i int) (int, error) {
			time.Sleep(time.Duration(len(items)-i) * time.Second)
			return i, nil
		})

		if err != nil || !slices.Equal(got, items) {
			t.Errorf("Map = %v, %v; want %v", got, err, items)
		}
	})
}

func TestWidthItemsRunConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := Each(t.Context(), Numbers(2*Width+1), func(int) error { time.Sleep(time.Second); return nil })
		if took := time.Since(began); err != nil || took != 3*time.Second {
			t.Errorf("Each took %v and returned %v, want 3s and no error", took, err)
		}
	})
}

func TestFailureLetsOthersFinishAndStartsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done, err := Map(t.Context(), Numbers(2*Width), func(i int) (bool, error) {
			if time.Sleep(time.Second); i != 9 { // item 9 fails before item 5
				time.Sleep(time.Second)
			}
			if i == 5 || i == 9 {
				return true, fmt.Errorf("item %d", i)
			}
			return true, nil
		})

		if err == nil || err.Error() != "item 5" {
			t.Errorf("Map returned %v, want the error of item 5", err)
		}
		if slices.Contains(done[:Width], false) || slices.Contains(done[Width:], true) {
			t.Errorf("finished items: %v, want exactly the first %d", done, Width)
		}
	})
}

func TestCancellationStartsNoMoreAndIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)

		var begun atomic.Int64
		err := Each(ctx, Numbers(2*Width), func(int) error { begun.Add(1); time.Sleep(time.Minute); return nil })

		if !errors.Is(err, context.Canceled) || begun.Load() != Width {
			t.Errorf("Each started %d items and returned %v, want %d items and context.Canceled",
				begun.Load(), err, Width)
		}
	})
}

func TestQuotaSlowsDownButDoesNotFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quota := rate.NewLimiter(5, 5)
		threeRequests := func(int) error {
			for range 3 {
				if time.Sleep(40 * time.Millisecond); !quota.Allow() {
					return &producer.Error{Code: producer.CodeRateLimited}
				}
			}
			return nil
		}

		if err := Each(t.Context(), Numbers(3*Width), threeRequests); err != nil {
			t.Error(err)
		}

		quota = rate.NewLimiter(0, 0)
		began := time.Now()
		err := Each(t.Context(), Numbers(3*Width), threeRequests)
		if took := time.Since(began); !errors.Is(err, producer.CodeRateLimited) || took > time.Minute {
			t.Errorf("with a quota of zero, Each = %v after %v, want rate-limited within a minute", err, took)
		}
	})
}
