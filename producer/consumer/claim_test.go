package consumer_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer/consumer"
)

// A worker overlaps its claims if the server is slow. If both were long polls, one would be granted partition 1,
// and the other would take that partition over when the lease expires, because its "keep" cannot list that lease.
func TestOverlappingClaimTakesNoLeaseOfItsOwnWorker(t *testing.T) {
	for _, concurrency := range []int{1, 4} {
		withVirtual(t, 2, func(t *testing.T, v *virtualServer) {
			var commitsFail atomic.Bool
			v.intercept(`"generation"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
				time.Sleep(50 * time.Millisecond)
				if commitsFail.Load() {
					return proxyResponse(http.StatusBadGateway), nil
				}
				return forward(r)
			})

			v.send(0, "a")

			w := v.start(consumer.Consumer{Concurrency: concurrency, Lease: 3 * time.Second}, sleepingHandler(0))
			time.Sleep(500 * time.Millisecond)
			commitsFail.Store(true)
			v.send(1, "b")
			time.Sleep(4 * time.Second)
			commitsFail.Store(false)
			v.close()
			v.must(<-w.ended)
			v.wantEachOnce(1, 1)
		})
	}
}

func TestClaimsOverlapWithSlowWritesButNeverWithALongPoll(t *testing.T) {
	forEachWorkerKind(t, 16, func(t *testing.T, v *virtualServer, start func(recordHandler) runningWorker) {
		v.addLatency((*writeLatency).bucket)
		var claims, longPolls, overlaps atomic.Int64
		v.intercept(`"waitMs":5000`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
			longPolls.Add(1)
			defer longPolls.Add(-1)
			if claims.Load() > 1 {
				t.Error("a long poll was sent beside another claim")
			}
			return forward(r)
		})

		v.intercept(`"ttlMs"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
			defer claims.Add(-1)
			if claims.Add(1) > 1 {
				overlaps.Add(1)
			}
			if longPolls.Load() > 0 {
				t.Error("a claim was sent beside a long poll")
			}
			return forward(r)
		})

		w := start(sleepingHandler(0))
		for partition := range 16 {
			v.send(partition, "a")
			time.Sleep(time.Duration(partition) * 20 * time.Millisecond)
		}

		v.close()
		v.must(<-w.ended)
		if overlaps.Load() == 0 {
			t.Error("got no overlapping claims, want at least one")
		}
	})
}
