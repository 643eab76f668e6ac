package replica

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestProbeIsLogged(t *testing.T) {
	t.Parallel()
	for latency, wantWarning := range map[time.Duration]bool{0: false, time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			b := bucket.NewMemory().Via(func(_ context.Context, _ bucket.Request, do func() error) error {
				time.Sleep(latency)
				return do()
			})

			var log strings.Builder
			_, err := newBucketClient(b, slog.New(slog.NewTextHandler(&log, nil))).probeConditionalWrites(t.Context())
			check(t, err)
			time.Sleep(slowProbeWarningDelay) // A probe that has finished must not warn later.
			synctest.Wait()

			got := log.String()
			if !strings.Contains(got, `INFO msg="testing the bucket`) {
				t.Errorf("with a latency of %s, the log is %q, want it to announce the probe", latency, got)
			}
			if strings.Contains(got, `WARN msg="still testing`) != wantWarning {
				t.Errorf("with a latency of %s, the log is %q, want a warning = %t", latency, got, wantWarning)
			}
		})
	}
}

func TestProbeWaitsForANameThatWasJustWritten(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, _ *world) {
		var mu sync.Mutex
		written := map[string]time.Time{}
		oneWriteASecond := func(_ context.Context, r bucket.Request, do func() error) error {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == "Create" || r.Method == "Delete" {
				if time.Since(written[r.Name]) < time.Second {
					return errors.New("TooManyRequests")
				}
				written[r.Name] = time.Now()
			}
			return do()
		}

		check(t, Init(t.Context(), bucket.NewMemory().Via(oneWriteASecond), "", Options{}))
	})
}

// The bucket lets two writers win only in the fifteenth race.
func TestProbeRacesMoreThanOnce(t *testing.T) {
	t.Parallel()
	var refused atomic.Int64
	rarelyBoth := func(_ context.Context, _ bucket.Request, do func() error) error {
		if err := do(); !errors.Is(err, bucket.ErrExists) || refused.Add(1) != 15*(writersPerRace-1) {
			return err
		}
		return nil
	}

	wantErr(t, Init(t.Context(), bucket.NewMemory().Via(rarelyBoth), "", Options{}), bucket.ErrUnsafe)
}

func TestProbeRejectsUnsafeBuckets(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(r bucket.Request, nth int, err error) error{
		"ignores the condition": func(r bucket.Request, nth int, err error) error {
			if r.Method == "Create" && nth == 2 {
				return nil
			}
			return err
		},
		"loses a race": func(r bucket.Request, nth int, err error) error {
			if r.Method == "Create" && nth == writersPerRace {
				return nil
			}
			return err
		},
		"reads are late": func(r bucket.Request, _ int, err error) error {
			if r.Method == "Get" {
				return bucket.ErrMissing
			}
			return err
		},
		"lists are late": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			seen := map[bucket.Request]int{}
			net := func(_ context.Context, r bucket.Request, do func() error) error {
				mu.Lock()
				defer mu.Unlock()
				switch seen[r]++; {
				case !strings.HasPrefix(r.Name, probePrefix):
				case fault != nil:
					return fault(r, seen[r], do())
				case r.Method == "List":
					return nil
				}
				return do()
			}

			w, empty := newWorld(t), &world{bucket.NewMemory(), t}
			before := w.names("")
			wantErr(t, w.start(via(net)).wait(), bucket.ErrUnsafe)
			wantErr(t, Init(t.Context(), empty.Via(net), "", Options{}), bucket.ErrUnsafe)
			if !slices.Equal(w.names(""), before) || len(empty.names("")) > 0 {
				t.Errorf("the buckets have %v and %v, want %v and nothing", w.names(""), empty.names(""), before)
			}
		})
	}
}
