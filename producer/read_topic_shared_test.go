package producer_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

func TestLoopsThatShareAReaderGetEachRecordOnce(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		const records = 500
		client := mustClient(t, w)
		fillPartitions(t, client, "t", records)
		reader := client.ReadTopic("t", producer.Read{Limit: 20})

		var mu sync.Mutex
		var offsets []int64
		var loops sync.WaitGroup
		for range 4 {
			loops.Go(func() {
				for r, err := range reader.Records(t.Context()) {
					if err != nil || reader.Cursor() == "" {
						t.Errorf("got the error %v and the cursor %q, want only a cursor", err, reader.Cursor())
					}

					mu.Lock()
					offsets = append(offsets, r.Offset)
					mu.Unlock()
					runtime.Gosched()
				}
			})
		}
		loops.Wait()

		slices.Sort(offsets)
		if got := len(offsets); got != records || len(slices.Compact(offsets)) != records {
			t.Errorf("got %d records, want each of %d once", got, records)
		}
	})
}

func TestLoopsOverAReaderMayBeNested(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		client := mustClient(t, w)
		fillPartitions(t, client, "t", 6)
		reader := client.ReadTopic("t", producer.Read{Limit: 2})

		var offsets []int64
		for outer, err := range reader.Records(t.Context()) {
			noError(t, err)
			for inner, err := range reader.Records(t.Context()) {
				noError(t, err)
				offsets = append(offsets, outer.Offset, inner.Offset)
				break
			}
		}

		if want := []int64{0, 1, 2, 3, 4, 5}; !slices.Equal(offsets, want) {
			t.Errorf("got the offsets %v, want %v", offsets, want)
		}
	})
}

func TestLoopEndsOnTimeWhileAnotherIsInALongPoll(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		reader := mustClient(t, w).ReadTopic("t", producer.Read{Wait: 20 * time.Second})
		follow := func(limit time.Duration) (last error) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			for _, err := range reader.Records(ctx) {
				last = err
			}
			return last
		}

		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { _ = follow(time.Minute) })
		time.Sleep(time.Second)

		began := time.Now()
		err := follow(time.Second)
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("got %v after %v, want the deadline's error after a second", err, took)
		}
	})
}
