package producer_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/combinetest"
)

// unusedWideProducer returns a producer with the default linger and batch size, which has not sent anything yet.
func (w *world) unusedWideProducer(partitions int, opts ...producer.Option) wideProducer {
	w.t.Helper()
	w.updateTopic(openapi.PutTopicRequest{Partitions: &partitions})

	transport := producer.WithTransport(combinetest.Transport{RoundTripper: w.network})
	p := wideProducer{must[*producer.Producer](w.t)(producer.New("http://oncelog.test", append(opts, transport)...)), w, partitions}
	w.t.Cleanup(func() { closeProducer(w.t, p.Producer) })
	return p
}

// combiningProducer returns a producer with the default linger and batch size, whose responses are delayed by
// roundTrip from the start. It has found out that POST /appends is reachable.
func (w *world) combiningProducer(partitions int, roundTrip time.Duration, opts ...producer.Option) wideProducer {
	w.t.Helper()
	p := w.unusedWideProducer(partitions, opts...)
	w.delayResponses(roundTrip)

	for offset := range int64(2) {
		p.wantStoredAt(offset, p.sendToEach("first"))
		time.Sleep(2*roundTrip + 5*time.Millisecond)
	}
	return p
}

func (w *world) delayResponses(d time.Duration) {
	w.setFaults(func(request) fault { return fault{responseDelay: d} })
}

// sendBehindABatchInFlight makes all partitions busy, sends a further record to partition 0, and calls then. It returns
// how long that record waited for its request, which is the first to begin after the call.
func (p wideProducer) sendBehindABatchInFlight(then func()) (waited time.Duration, op string) {
	p.sendToEach("in flight")
	time.Sleep(20 * time.Millisecond)

	sent := time.Now()
	future := p.Send(p.w.t.Context(), recTo(0, "behind"))
	then()
	must[producer.Ack](p.w.t)(future.Wait(p.w.t.Context()))

	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	r := p.w.requests[slices.IndexFunc(p.w.requests, func(r request) bool { return !r.At.Before(sent) })]
	return r.At.Sub(sent), r.Op
}

func TestBatchWaitsForItsPredecessorOnlyIfTheServerIsNear(t *testing.T) {
	const ms, near, far = time.Millisecond, 0, 40 * time.Millisecond
	for name, c := range map[string]struct {
		partitions       int
		before, now      time.Duration // the delay of responses
		pause            time.Duration // between the two
		options          []producer.Option
		minWait, maxWait time.Duration
	}{
		"busy near server":   {partitions: 16, before: near, now: 50 * ms, minWait: 30 * ms, maxWait: 35 * ms},
		"near server stalls": {partitions: 16, before: near, now: time.Second, minWait: 100 * ms, maxWait: 100 * ms},
		"distant server":     {partitions: 16, before: far, now: far, minWait: 5 * ms, maxWait: 5 * ms},
		"no longer near":     {partitions: 16, before: near, pause: time.Minute, now: far, minWait: 5 * ms, maxWait: 5 * ms},
		"few partitions":     {partitions: 8, before: near, now: 50 * ms, minWait: 5 * ms, maxWait: 5 * ms},
		"own linger": {
			partitions: 16, before: near, now: 50 * ms, minWait: 2 * ms, maxWait: 2 * ms,
			options: []producer.Option{producer.WithLinger(2 * ms)},
		},
		"short delivery timeout": {
			partitions: 16, before: near, now: 90 * ms, minWait: 25 * ms, maxWait: 25 * ms,
			options: []producer.Option{producer.WithDeliveryTimeout(250 * ms)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.combiningProducer(c.partitions, c.before, c.options...)
				time.Sleep(c.pause)
				w.delayResponses(c.now)

				if waited, op := p.sendBehindABatchInFlight(func() {}); waited < c.minWait || waited > c.maxWait {
					t.Errorf("the batch waited %v for its request (%s), want %v to %v", waited, op, c.minWait, c.maxWait)
				}
			})
		})
	}
}

func TestFlushAndCloseEndTheWaitForAPredecessor(t *testing.T) {
	for _, name := range []string{"Flush", "Close"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.combiningProducer(16, 0)
				w.delayResponses(time.Second)

				end := p.Flush
				if name == "Close" {
					end = p.Close
				}
				if waited, _ := p.sendBehindABatchInFlight(func() { noError(t, end(t.Context())) }); waited != 0 {
					t.Errorf("the batch waited %v for its request, want it to leave at once", waited)
				}
			})
		})
	}
}

// With a bucket, only new batches wait for the upload.
func TestQuickDuplicateDoesNotMakeAServerNear(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const upload = 40 * time.Millisecond
		p := w.combiningProducer(16, upload)
		w.setFaults(func(r request) fault { return fault{loseResponse: r.Try == 1} })
		wantOffset(t, p.Send(t.Context(), rec("retried")), 2, true)

		w.delayResponses(upload)
		if waited, _ := p.sendBehindABatchInFlight(func() {}); waited != 5*time.Millisecond {
			t.Errorf("the batch waited %v for its request, want the linger time of 5ms", waited)
		}
	})
}

func TestLargerBatchesAreCombinedOnlyForANearServer(t *testing.T) {
	for name, c := range map[string]struct {
		roundTrip time.Duration
		options   []producer.Option
		combined  bool
	}{
		"near server":    {combined: true},
		"compression":    {options: []producer.Option{producer.WithCompression()}},
		"distant server": {roundTrip: 40 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.combiningProducer(64, c.roundTrip, c.options...)
				before := w.count("combined")
				p.wantStoredAt(2, p.sendToEach(strings.Repeat("x", 15_000)))

				requests := w.combinedRequests()[before:]
				if combined := len(requests) > 0; combined != c.combined {
					t.Errorf("got %d combined requests, want some: %t", len(requests), c.combined)
				}
				for _, r := range requests {
					if len(r.Body) > 64<<10 {
						t.Errorf("a combined request had %d bytes, want at most 64 KiB", len(r.Body))
					}
				}
			})
		})
	}
}

// Each batch would pass alone.
func TestRecordsGetThroughIfCombinedRequestsAreRefusedForTheirSize(t *testing.T) {
	for name, refusal := range map[string]fault{
		"proxy's 413":      {status: http.StatusRequestEntityTooLarge},
		"firewall's 403":   {status: http.StatusForbidden},
		"connection reset": {loseRequest: true},
		"quota":            {code: producer.CodeRateLimited},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.combiningProducer(64, 0)
				var refused atomic.Int64
				w.setFaults(func(r request) fault {
					if len(r.Body) <= 16<<10 {
						return fault{}
					}
					refused.Add(1)
					return refusal
				})

				for offset := range int64(5) {
					p.wantStoredAt(2+offset, p.sendToEach(strings.Repeat("x", 15_000)))
					time.Sleep(10 * time.Second)
				}
				if refused.Load() == 0 {
					t.Error("no request was refused, want combined ones that are too large")
				}
			})
		})
	}
}

func TestSlowCallbackDoesNotHoldUpOtherPartitionsOfItsRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.wideProducer(3, w.forced())
		p.occupyCombiner()

		release := make(chan struct{})
		defer close(release)
		p.SendFunc(t.Context(), recTo(0, "x"), func(producer.Ack, error) { <-release })
		synctest.Wait()
		wantOffset(t, p.Send(t.Context(), recTo(1, "x")), 1, false)
	})
}

func TestBatchDoesNotWaitForItsPredecessorIfAProxyBlocksTheRoute(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.combiningProducer(16, 0)
		w.setFaultsByOp(map[string]fault{"combined": {status: http.StatusForbidden}})

		// Whether batches meet in a request depends on the scheduler, so one round may not be enough.
		before := w.count("combined")
		for offset := int64(2); w.count("combined") == before; offset++ {
			if offset == 100 {
				t.Fatal("got no combined request, want one for the proxy to refuse")
			}
			p.wantStoredAt(offset, p.sendToEach("refused when combined"))
		}

		w.delayResponses(50 * time.Millisecond)
		if waited, _ := p.sendBehindABatchInFlight(func() {}); waited != 5*time.Millisecond {
			t.Errorf("the batch waited %v for its request, want the linger time of 5ms", waited)
		}
	})
}

// Large batches are never combined, so waiting would gain them nothing.
func TestLargeBatchDoesNotWaitForItsPredecessor(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.unusedWideProducer(16)
		large := strings.Repeat("x", 20<<10)
		p.wantStoredAt(0, p.sendToEach(large))
		w.delayResponses(50 * time.Millisecond)
		p.sendToEach(large)
		time.Sleep(time.Millisecond)

		began := time.Now()
		wantOffset(t, p.Send(t.Context(), recTo(0, large)), 2, false)
		if took := time.Since(began); took > 60*time.Millisecond {
			t.Errorf("the record took %v, want the linger time of 5ms and one round trip of 50ms", took)
		}
	})
}

// A partition's second batch waits until its first has been sent. The upload limiter holds some first batches back
// for as long as the server does not respond, so Close must fail both.
func TestCloseEndsCombinedRequestsThatWaitForTheUploadLimiter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.combiningProducer(128, 0)
		w.delayResponses(time.Hour)

		futures := p.sendToEach(strings.Repeat("x", 9000))
		time.Sleep(time.Second)
		futures = append(futures, p.sendToEach("behind")...)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close = %v, want its deadline", err)
		}
		for i, f := range futures {
			if _, err := f.Wait(t.Context()); !errors.Is(err, producer.CodeClosed) {
				t.Fatalf("record %d got %v, want the code closed", i, err)
			}
		}
	})
}

// A server with a fast bucket stores a batch at once after a pause, but waits for its interval between two writes.
func TestQuickWritesMakeAServerNearOnlyInARow(t *testing.T) {
	for pause, wantWait := range map[time.Duration]time.Duration{
		0: 100 * time.Millisecond, 25 * time.Millisecond: 5 * time.Millisecond, time.Second: 5 * time.Millisecond,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			p := w.combiningProducer(16, 40*time.Millisecond)
			w.delayResponses(0)
			for offset := range int64(5) {
				p.wantStoredAt(2+offset, p.sendToEach("quick"))
				time.Sleep(pause)
			}

			w.delayResponses(time.Second)
			if waited, _ := p.sendBehindABatchInFlight(func() {}); waited != wantWait {
				t.Errorf("with pauses of %v, the batch waited %v for its request, want %v", pause, waited, wantWait)
			}
		})
	}
}
