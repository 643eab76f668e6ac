package producer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/combinetest"
)

// A sharingProducer has appended "a", "b" and "c" to partition 0, so it has learned whether appends can share requests.
type sharingProducer struct {
	*producer.Producer
	w *world
}

func (w *world) sharingProducer(opts ...producer.Option) sharingProducer {
	w.t.Helper()
	defaults := []producer.Option{producer.WithTransport(combinetest.Transport{RoundTripper: w.network})}
	p := sharingProducer{w.producer(append(defaults, opts...)...), w}
	w.t.Cleanup(func() { closeProducer(w.t, p.Producer) })

	p.wantStored(p.start("a"))
	p.wantStored(p.start("b", "c"))
	time.Sleep(10 * time.Millisecond)
	return p
}

// An appendCall is a call of Append in another goroutine.
type appendCall struct {
	done chan struct{}
	ack  producer.Ack
	err  error
	took time.Duration
}

// startOne returns once the call is blocked.
func (p sharingProducer) startOne(ctx context.Context, key, value string) *appendCall {
	call, began := &appendCall{done: make(chan struct{})}, time.Now()
	go func() {
		defer close(call.done)
		call.ack, call.err = p.Append(ctx, rec(value), key)
		call.took = time.Since(began)
	}()
	synctest.Wait()
	return call
}

// start appends each value with itself as the key. If the slot is free, the first goes alone, and the others share.
func (p sharingProducer) start(values ...string) (calls []*appendCall) {
	for _, value := range values {
		calls = append(calls, p.startOne(p.w.t.Context(), value, value))
	}
	return calls
}

// wantStored checks that each call acknowledges a record of its own, and returns their values.
func (p sharingProducer) wantStored(calls []*appendCall) (values []string) {
	p.w.t.Helper()
	for _, call := range calls {
		if <-call.done; call.err != nil {
			p.w.t.Fatal(call.err)
		}
	}

	log := p.w.log(0)
	for _, call := range calls {
		values = append(values, log[call.ack.Offset])
	}
	if distinct := slices.Compact(slices.Sorted(slices.Values(log))); len(distinct) != len(log) {
		p.w.t.Errorf("a record is stored twice in %q", log)
	}
	return values
}

func (c *appendCall) wantError(t *testing.T, code producer.Code, outcome openapi.Outcome) {
	t.Helper()
	if <-c.done; !errors.Is(c.err, code) || producer.OutcomeOf(c.err) != outcome {
		t.Errorf("got %v, want %s with the outcome %s", c.err, code, outcome)
	}
}

func (w *world) wantCount(op string, want int) {
	w.t.Helper()
	if got := w.count(op); got != want {
		w.t.Errorf("got %d requests of the kind %q, want %d", got, op, want)
	}
}

func numberedValues(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint("v", i))
	}
	return values
}

func TestConcurrentAppendsShareRequests(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer(producer.WithToken("fixed"))
		values := append(numberedValues(300), ` "quoted" \ é `, "line\nbreak")

		if got := p.wantStored(p.start(values...)); !slices.Equal(got, values) {
			t.Errorf("the acknowledgements point at %q, want %q", got, values)
		}
		w.wantCount("combined", 2)
		w.wantCount("append", 4)

		for _, value := range values[299:] {
			if ack, err := p.Append(t.Context(), rec(value), value); err != nil || !ack.Duplicate {
				t.Errorf("%q alone: got %+v and %v, want a duplicate", value, ack, err)
			}
		}
	})
}

func TestLoneAppendWaitsForNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		for _, value := range numberedValues(3) {
			calls := p.start(value)
			if p.wantStored(calls); calls[0].took != time.Millisecond {
				t.Errorf("the append took %v, want the network's 1ms", calls[0].took)
			}
		}
		w.wantCount("combined", 0)
	})
}

func TestStalledRequestDelaysOnlyItsOwnAppends(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		w.setFaults(func(r request) fault {
			if r.Op == "combined" && r.Try == 1 {
				return fault{responseDelay: 2 * time.Second}
			}
			return fault{}
		})
		stalled := p.start("lone", "s1", "s2")
		time.Sleep(2 * time.Millisecond)

		later := p.start("l1", "l2")
		if p.wantStored(later); later[0].took > 6*time.Millisecond {
			t.Errorf("a later append took %v, want at most 5ms and the network's 1ms", later[0].took)
		}
		p.wantStored(stalled)
		w.wantCount("combined", 2)
	})
}

func TestRefusedAppendFailsAloneAndSharingGoesOn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		before := p.start("lone", "x")
		reused := p.startOne(t.Context(), "a", "another value")
		after := p.start("y")

		reused.wantError(t, producer.CodeKeyReused, openapi.NotApplied)
		if got := p.wantStored(append(before, after...)); !slices.Equal(got, []string{"lone", "x", "y"}) {
			t.Errorf("the acknowledgements point at %q", got)
		}
		w.wantCount("append", 5)

		p.wantStored(p.start(numberedValues(3)...))
		w.wantCount("combined", 2)
	})
}

func TestOversizedAppendMakesNoOtherAppendADuplicate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		w.limitBatches(1000)

		calls := p.start("lone", "x", strings.Repeat("large", 400), "y")

		calls[2].wantError(t, producer.CodeTooLarge, openapi.NotApplied)
		if p.wantStored([]*appendCall{calls[0], calls[1], calls[3]}); calls[1].ack.Duplicate || calls[3].ack.Duplicate {
			t.Errorf("got %+v and %+v, want two new records", calls[1].ack, calls[3].ack)
		}
	})
}

func TestFailedSharedRequestIsRetriedAlone(t *testing.T) {
	for name, c := range map[string]struct {
		fault       fault
		isDuplicate bool
		minWait     time.Duration
	}{
		"lost response":  {fault: fault{loseResponse: true}, isDuplicate: true},
		"wrong response": {fault: fault{wrongResponse: true}},
		"proxy refuses":  {fault: fault{status: http.StatusForbidden}},
		"rate limit":     {fault: fault{code: producer.CodeRateLimited, retryAfter: "3"}, minWait: 3 * time.Second},
		"not ready":      {fault: fault{code: producer.CodeNotReady}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.sharingProducer()
				w.setFaultsByOp(map[string]fault{"combined": c.fault})

				calls := p.start("lone", "x", "y")
				p.wantStored(calls)
				if x := calls[1]; x.ack.Duplicate != c.isDuplicate || x.took < c.minWait {
					t.Errorf("got %+v after %v, want %+v", x.ack, x.took, c)
				}
				w.wantCount("combined", 1)
			})
		})
	}
}

func TestOutcomeCoversTheSharedRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		calls := p.start("lone", "x", "y")
		w.setFaultsByOp(map[string]fault{
			"combined": {statusAfterCommit: http.StatusForbidden},
			"append":   {code: producer.CodeTopicClosed},
		})

		calls[1].wantError(t, producer.CodeTopicClosed, openapi.Unknown)
	})
}

func TestCancellationOfASharingAppend(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		w.setFaultsByOp(map[string]fault{"combined": {responseDelay: time.Second}})
		waitingCtx, cancelWaiting := context.WithCancel(t.Context())
		sentCtx, cancelSent := context.WithCancel(t.Context())
		others := p.start("lone")
		waiting, sent := p.startOne(waitingCtx, "waiting", "waiting"), p.startOne(sentCtx, "sent", "sent")
		others = append(others, p.start("other")...)

		cancelWaiting()
		waiting.wantError(t, producer.CodeCanceled, openapi.NotApplied)

		time.Sleep(100 * time.Millisecond)
		cancelSent()
		sent.wantError(t, producer.CodeCanceled, openapi.Unknown)

		p.wantStored(others)
		w.wantLog(0, append(w.log(0)[:3], "lone", "sent", "other")...)
		w.wantCount("append", 4)
	})
}

func TestCloseDoesNotCutOffWaitingAppends(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		calls := p.start("lone", "x", "y")

		closeProducer(t, p.Producer)

		p.wantStored(calls)
		w.wantCount("combined", 1)
	})
}

func TestSharedAppendsAreFenced(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer(producer.WithName("billing"))
		closeProducer(t, w.producer(producer.WithName("billing")))

		for _, call := range p.start("lone", "x", "y") {
			call.wantError(t, producer.CodeProducerFenced, openapi.NotApplied)
		}
		w.wantCount("combined", 1)
	})
}

func TestAppendsThatNeverShare(t *testing.T) {
	withoutHeader := func(w *world) producer.Option {
		return producer.WithTransport(combinetest.Transport{RoundTripper: roundTrip(
			func(r *http.Request) (*http.Response, error) {
				response, err := w.RoundTrip(r)
				if err == nil {
					response.Header.Del("Oncelog-Keyed-Appends")
				}
				return response, err
			})})
	}

	for name, option := range map[string]func(w *world) producer.Option{
		"route not offered": withoutHeader,
		"own transport":     func(w *world) producer.Option { return producer.WithTransport(w.network) },
		"token function": func(*world) producer.Option {
			return producer.WithTokenFunc(func(context.Context) (string, error) { return "token", nil })
		},
		"proxy refuses the probe": func(w *world) producer.Option {
			w.setFaultsByOp(map[string]fault{"route": {status: http.StatusNotFound}})
			return producer.WithLinger(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				p := w.sharingProducer(option(w))

				calls := p.start(numberedValues(300)...)
				w.wantCount("append", 3+256) // the others wait for a connection

				p.wantStored(calls)
				w.wantCount("combined", 0)
			})
		})
	}
}

func TestLargeRecordsGoAlone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		var values []string
		for _, value := range numberedValues(3) {
			values = append(values, value+strings.Repeat("x", 17_000))
		}

		p.wantStored(p.start(values...))
		w.wantCount("combined", 0)
	})
}

func TestBurstOnANewProducerSoonShares(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := sharingProducer{w.producer(producer.WithTransport(combinetest.Transport{RoundTripper: w.network})), w}
		defer closeProducer(t, p.Producer)

		p.wantStored(p.start(numberedValues(2000)...))
		if alone := w.count("append"); alone > 800 {
			t.Errorf("%d of 2000 appends went alone, want only those of the first three round trips", alone)
		}
	})
}

func TestSharedRequestCarriesTheContextOfItsFirstAppend(t *testing.T) {
	type traceKey struct{}
	inWorld(t, func(t *testing.T, w *world) {
		traces := make(chan any, 10)
		tracer := roundTrip(func(r *http.Request) (*http.Response, error) {
			if trace := r.Context().Value(traceKey{}); trace != nil {
				traces <- trace
			}
			return w.RoundTrip(r)
		})
		p := w.sharingProducer(producer.WithTransport(combinetest.Transport{RoundTripper: tracer}))

		var calls []*appendCall
		for _, value := range []string{"lone", "first", "second"} {
			calls = append(calls, p.startOne(context.WithValue(t.Context(), traceKey{}, value), value, value))
		}
		p.wantStored(calls)

		if len(traces) != 2 || <-traces != "lone" || <-traces != "first" {
			t.Error("want one request with the trace of the lone append, and one with that of the first that shares")
		}
	})
}

func TestRepeatFromAnotherPartitionMakesNoOtherAppendADuplicate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer()
		must[producer.Ack](t)(p.Append(t.Context(), recTo(1, "repeat"), "repeat"))

		calls := p.start("lone", "x", "repeat", "y")

		for i, call := range calls {
			if <-call.done; call.err != nil || call.ack.Duplicate != (i == 2) {
				t.Errorf("call %d got %+v and %v, want only the repeat to be a duplicate", i, call.ack, call.err)
			}
		}
		w.wantCount("combined", 1)
	})
}

func TestShortOutageFailsNoAppendOfABurst(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.sharingProducer(producer.WithDeliveryTimeout(3 * time.Second))
		outageEnd := time.Now().Add(time.Second)
		w.setFaults(func(r request) fault {
			if r.At.Before(outageEnd) {
				return fault{code: producer.CodeNotReady, retryAfter: "1"}
			}
			return fault{}
		})

		p.wantStored(p.start(numberedValues(1200)...))
	})
}
