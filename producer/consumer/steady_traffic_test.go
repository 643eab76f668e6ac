package consumer_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func TestSteadyTrafficInManyPartitionsWaitsForTwoWrites(t *testing.T) {
	forEachWorkerKind(t, manyPartitions, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.addLatency((*writeLatency).kafka)
		// A claim overtakes a transaction that starts at the same moment, as it does if the handler takes any time.
		v.intercept(`"commits"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
			if r.URL.Path == "/transactions" {
				time.Sleep(time.Millisecond)
			}
			return forward(r)
		})

		const events, apart = 1000, 4 * time.Millisecond
		var delays [events]time.Duration
		began, random := time.Now(), rand.New(rand.NewPCG(1, 0))
		w := start(func(_ context.Context, r producer.Stored) error {
			n, err := strconv.Atoi(string(r.Key))
			delays[n] = time.Since(began) - time.Duration(n)*apart
			return err
		})

		for n := range events {
			v.send(random.IntN(manyPartitions), strconv.Itoa(n))
			time.Sleep(apart)
		}
		v.close()
		v.must(<-w.ended)

		later := slices.Sorted(slices.Values(delays[events/2:]))
		if median := later[len(later)/2]; median > 200*time.Millisecond {
			t.Errorf("the median delay is %v, want about two writes of 80ms", median)
		}
	})
}

func TestBusyConcurrentWorkerStillClaimsSeveralPartitions(t *testing.T) {
	withVirtual(t, 80, func(t *testing.T, v *virtualServer) {
		for partition := range 80 {
			v.send(partition, keys(40, 40)...)
		}
		v.close()
		v.addLatency((*writeLatency).kafka)

		var claimsForOne atomic.Int64
		v.interceptClaims(func(q openapi.ClaimRequest, send func() (*http.Response, error)) (*http.Response, error) {
			if !asksForSeveral(q) && !isReleaseOnly(q) {
				claimsForOne.Add(1)
			}
			return send()
		})
		v.must(<-v.start(consumer.Consumer{Concurrency: 32}, sleepingHandler(0)).ended)

		if n := claimsForOne.Load(); n > 2 {
			t.Errorf("got %d claims for one partition, want at most the two before the first call has ended", n)
		}
	})
}

func TestClaimsGrowForLargeRecordsUnlessTheLinkIsSlow(t *testing.T) {
	for download, shouldGrow := range map[time.Duration]bool{0: true, 1100 * time.Millisecond: false} {
		withVirtual(t, 80, func(t *testing.T, v *virtualServer) {
			var hasGrown atomic.Bool
			v.addLatency((*writeLatency).bucket)
			v.interceptClaims(func(q openapi.ClaimRequest, send func() (*http.Response, error)) (*http.Response, error) {
				if q.MaxBytes != nil && *q.MaxBytes > 256<<10 {
					hasGrown.Store(true)
				}
				defer time.Sleep(download)
				return send()
			})
			v.burst(80)
			w := v.start(consumer.Consumer{}, sleepingHandler(0))
			time.Sleep(4 * time.Second)

			large := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: new(strings.Repeat("v", 20<<10))}}}
			for partition := range 80 {
				_, err := v.Append(t.Context(), "in", partition, large)
				v.must(err)
			}
			v.close()
			v.must(<-w.ended)

			if hasGrown.Load() != shouldGrow {
				t.Errorf("with downloads of %v, maxBytes has grown: %v, want %v", download, hasGrown.Load(), shouldGrow)
			}
		})
	}
}
