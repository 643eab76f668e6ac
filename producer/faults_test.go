package producer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/stack"
)

func TestC36OnePartitionFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault { return fault{loseRequest: r.Partition == 1 && isFirstTry(r, 0)} })
		p := w.producer()

		start := time.Now()

		var futures []producer.Future
		for i := range 3 {
			futures = append(futures, p.Send(t.Context(), recTo(i, "x")))
		}

		wantOffset(t, futures[0], 0, false)
		wantOffset(t, futures[2], 0, false)
		if d := time.Since(start); d > 20*time.Millisecond {
			t.Errorf("the other partitions took %v, want at most 20ms", d)
		}

		wantOffset(t, futures[1], 0, false)

		closeProducer(t, p)
		w.wantAppends(0, "0:0")
		w.wantAppends(1, "0:0", "0:0")
	})
}

// C38 and C51: an error after the commit looks the same as one before it, so the producer must retry both.
func TestC38C51ErrorAfterTheCommit(t *testing.T) {
	for _, status := range []int{408, 429, 500, 502, 503, 504, 507} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.setFaults(func(r request) fault {
					switch {
					case isFirstTry(r, 0):
						return fault{statusAfterCommit: status}
					case isFirstTry(r, 1):
						return fault{status: status}
					}
					return fault{}
				})

				p := w.producer()

				futures := sendAll(p, 0, 2)
				wantOffset(t, futures[0], 0, true)
				wantOffset(t, futures[1], 1, false)

				closeProducer(t, p)
				w.wantLog(0, "r0", "r1")
			})
		})
	}
}

// C39: every request in flight times out, and they are sent again in the order of their sequences.
func TestC39AllInFlightTimeOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if r.Op == "append" && r.Try == 1 {
				return fault{delay: time.Hour}
			}
			return fault{}
		})
		p := w.producer()

		wantOffsets(t, sendAll(p, 0, 5), 0)

		closeProducer(t, p)
		w.wantAppends(0, "0:0", "0:1", "0:2", "0:3", "0:4", "0:0", "0:1", "0:2", "0:3", "0:4")
		time.Sleep(2 * time.Hour)
		w.wantLog(0, "r0", "r1", "r2", "r3", "r4")
	})
}

func TestC40CloseFlushes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer(producer.WithLinger(time.Hour), producer.WithDeliveryTimeout(3*time.Hour), producer.WithBatchBytes(1<<16))

		start := time.Now()
		futures := sendAll(p, 0, 50)
		closeProducer(t, p)
		wantOffsets(t, futures, 0)
		if d := time.Since(start); d > time.Second {
			t.Errorf("Close took %v, want at most 1s", d)
		}
		wantFailure(t, sendAll(p, 0, 1)[0], producer.CodeClosed, openapi.NotApplied)
	})
}

func TestC40CloseWithADeadline(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault { return fault{loseRequest: r.Op == "append"} })
		p := w.producer()

		futures := sendAll(p, 0, 7)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := p.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close: got %v, want %v", err, context.DeadlineExceeded)
		}

		for i, f := range futures { // Only the first five were sent.
			want := openapi.Unknown
			if i >= 5 {
				want = openapi.NotApplied
			}
			wantFailure(t, f, producer.CodeClosed, want)
		}
	})
}

// C41: the first batch is later than the server waits for it, so the second is refused and has to be sent again.
func TestC41FirstBatchesOvertaken(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			return fault{delay: map[bool]time.Duration{true: 2 * stack.DefaultReorderWait}[isFirstTry(r, 0)]}
		})
		p := w.producer()

		wantOffsets(t, sendAll(p, 0, 2), 0)

		closeProducer(t, p)
		w.wantLog(0, "r0", "r1")
		w.wantAppends(0, "0:0", "0:1", "0:1")
	})
}

// C48: the window is a span of sequences. The first batch is stored but has no response yet. Although the next
// four are acknowledged, the sixth has to wait.
func TestC48WindowIsASpan(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if isFirstTry(r, 0) {
				return fault{responseDelay: 10 * time.Second, loseResponse: true}
			}
			return fault{}
		})

		p := w.producer()

		futures := sendAll(p, 0, 8)
		wantOffsets(t, futures[1:5], 1)
		time.Sleep(5 * time.Second)
		w.wantAppends(0, "0:0", "0:1", "0:2", "0:3", "0:4")
		wantOffset(t, futures[0], 0, true)
		wantOffsets(t, futures[5:], 5)

		closeProducer(t, p)
		w.wantAppends(0, "0:0", "0:1", "0:2", "0:3", "0:4", "0:0", "0:5", "0:6", "0:7")
	})
}

func TestC49ConcurrentSendersDoNotShareSequences(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		futures := make(chan producer.Future, 20)
		for i := range 20 {
			go func() { futures <- p.Send(context.Background(), rec(fmt.Sprint("r", i))) }()
		}

		seen := map[int64]bool{}
		for range 20 {
			a, err := (<-futures).Wait(t.Context())
			if err != nil || seen[a.Offset] || a.Duplicate {
				t.Errorf("Wait = %+v, %v, want a new offset and no duplicate", a, err)
			}
			seen[a.Offset] = true
		}

		closeProducer(t, p)
		if got := w.log(0); len(got) != 20 {
			t.Errorf("%d records stored, want 20", len(got))
		}
	})
}

// C50: partition 0 has a gap while a response for partition 1 is lost. The batch of partition 1 keeps its epoch.
func TestC50GapAndLostResponseInDifferentPartitions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			switch {
			case r.Partition == 0 && isFirstTry(r, 0):
				return fault{code: producer.CodeInvalidArgument}
			case r.Partition == 1 && isFirstTry(r, 0):
				return fault{loseResponse: true}
			}
			return fault{}
		})

		p := w.producer()
		x := p.Send(t.Context(), recTo(1, "x"))
		wantFailure(t, p.Send(t.Context(), rec("bad")), producer.CodeInvalidArgument, openapi.NotApplied)
		wantOffset(t, p.Send(t.Context(), rec("good")), 0, false)
		wantOffset(t, x, 0, true)

		closeProducer(t, p)
		w.wantLog(1, "x")
		w.wantAppends(1, "0:0", "0:0")
	})
}

func TestDoubledAndDelayedRequests(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			return fault{double: r.Op == "append", delay: time.Duration(r.BaseSeq%3) * 7 * time.Millisecond}
		})
		p := w.producer()

		futures := sendAll(p, 0, 20)
		wantOffsets(t, futures, 0)

		closeProducer(t, p)
		if got := w.log(0); len(got) != 20 {
			t.Errorf("%d records stored, want 20", len(got))
		}
	})
}

func TestRetryAfterIsHonoured(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if isFirstTry(r, 0) {
				return fault{code: producer.CodeRateLimited, retryAfter: "7"}
			}
			return fault{}
		})

		p := w.producer()

		start := time.Now()
		wantOffset(t, sendAll(p, 0, 1)[0], 0, false)
		if d := time.Since(start); d < 7*time.Second || d > 8*time.Second {
			t.Errorf("the append took %v, want 7s to 8s", d)
		}
		closeProducer(t, p)
	})
}

func TestOnlyTheServerCanAskForALongPause(t *testing.T) {
	for name, test := range map[string]struct {
		fault fault
		want  time.Duration
	}{
		"a maintenance page": {fault{status: 503, retryAfter: "3600"}, 30 * time.Second},
		"a page with a date": {fault{status: 503, retryAfter: "Fri, 01 Jan 2100 00:00:00 GMT"}, 30 * time.Second},
		"a quota":            {fault{code: producer.CodeRateLimited, retryAfter: "90"}, 90 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.setFaults(func(r request) fault {
					if isFirstTry(r, 0) {
						return test.fault
					}
					return fault{}
				})
				p := w.producer()

				start := time.Now()
				wantOffset(t, sendAll(p, 0, 1)[0], 0, false)
				if got := time.Since(start).Truncate(time.Second); got != test.want {
					t.Errorf("the append took %v, want %v", got, test.want)
				}
				closeProducer(t, p)
			})
		})
	}
}

func TestBackoffGrows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault { return fault{loseRequest: r.Op == "append" && r.Try < 8} })
		p := w.producer()

		wantOffset(t, sendAll(p, 0, 1)[0], 0, false)
		closeProducer(t, p)

		var at []time.Time
		for _, r := range w.requests {
			if r.Op == "append" {
				at = append(at, r.At)
			}
		}

		for i := 1; i < len(at); i++ {
			want := min(100*time.Millisecond<<(i-1), time.Second)
			got := at[i].Sub(at[i-1]) - time.Millisecond // The request itself takes a millisecond.
			if got < want*79/100 || got > want*121/100 {
				t.Errorf("backoff %d is %v, want %v ± 20%%", i, got, want)
			}
		}
	})
}

// A refusal after a lost response says nothing of what the lost request did.
func TestRefusedAfterALostResponse(t *testing.T) {
	refuseLater := func(stored bool) func(request) fault {
		return func(r request) fault {
			switch {
			case r.Op != "append" || r.BaseSeq != 0 || r.Epoch != 0:
			case r.Try == 1 && stored:
				return fault{loseResponse: true}
			case r.Try == 1:
				return fault{loseRequest: true}
			default:
				return fault{code: producer.CodeForbidden}
			}
			return fault{}
		}
	}

	t.Run("stored", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(refuseLater(true))
			p := w.producer()

			futures := sendAll(p, 0, 3)
			wantOffset(t, futures[0], 0, true)
			wantOffsets(t, futures[1:], 1)

			closeProducer(t, p)
			w.wantLog(0, "r0", "r1", "r2")
		})
	})

	t.Run("not stored", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(refuseLater(false))
			p := w.producer(producer.WithMaxInFlight(1))

			futures := sendAll(p, 0, 3)
			wantFailure(t, futures[0], producer.CodeForbidden, openapi.Unknown)
			wantOffsets(t, futures[1:], 0)

			closeProducer(t, p)
			w.wantLog(0, "r1", "r2")
			w.wantAppends(0, "0:0", "0:0", "1:0", "1:1")
		})
	})

	t.Run("not stored, others in flight behind it", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(refuseLater(false))
			p := w.producer(producer.WithMaxInFlight(2))

			futures := sendAll(p, 0, 3)
			wantFailure(t, futures[0], producer.CodeForbidden, openapi.Unknown)
			wantFailure(t, futures[1], producer.CodeUndecided, openapi.Unknown)
			wantOffset(t, futures[2], 0, false)

			closeProducer(t, p)
			w.wantLog(0, "r2")
		})
	})
}

func TestFlushWaitsForSplitParts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			switch {
			case isFirstTry(r, 0):
				return fault{code: producer.CodeTooLarge}
			case r.Op == "append" && r.Try < 3:
				return fault{responseDelay: 500 * time.Millisecond}
			}
			return fault{}
		})

		p := w.producer(producer.WithBatchBytes(1<<16), producer.WithLinger(time.Second))
		done := 0
		for i := range 9 {
			p.SendFunc(t.Context(), rec(fmt.Sprint("r", i)), func(a producer.Ack, err error) {
				if err != nil || a.Offset != int64(i) {
					t.Errorf("got %+v, %v, want offset %d", a, err, i)
				}
				done++
			})
		}

		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if done != 9 {
			t.Errorf("Flush returned after %d callbacks, want 9", done)
		}

		closeProducer(t, p)
		if !p.HoldsNothing() {
			t.Error("buffer space is still reserved after Close")
		}
	})
}

func TestLearnsTheTopicsLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.limitBatches(300)

		p := w.producer(producer.WithBatchBytes(1<<16), producer.WithLinger(time.Second))

		futures := sendAll(p, 0, 300)
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}

		wantOffsets(t, futures, 0)
		before := len(w.requests)
		futures = sendAll(p, 300, 300) // four times what a batch may hold
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}

		wantOffsets(t, futures, 300)
		closeProducer(t, p)
		for _, r := range w.requests[before:] {
			if r.Status == 413 {
				t.Errorf("a batch at %d was too large after the limit was known", r.BaseSeq)
			}
		}
	})
}

func TestSendBlocksWhileTheBufferIsFull(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault { return fault{responseDelay: time.Second} })
		p := w.producer(producer.WithBufferBytes(2<<20), producer.WithMaxBlock(500*time.Millisecond))
		big := make([]byte, 1<<20-100)
		a := p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(0), Value: big})
		b := p.Send(t.Context(), producer.Record{Topic: "t", Partition: new(0), Value: big})
		wantFailure(t, p.Send(t.Context(), rec(string(make([]byte, 4096)))), producer.CodeBlocked, openapi.NotApplied)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()

		wantFailure(t, p.Send(ctx, rec(string(make([]byte, 4096)))), producer.CodeCanceled, openapi.NotApplied)
		time.Sleep(time.Second)
		synctest.Wait()
		c := p.Send(t.Context(), rec("c")) // There may be buffer space by now.

		for _, f := range []producer.Future{a, b} {
			if _, err := f.Wait(t.Context()); err != nil {
				t.Error(err)
			}
		}

		_, _ = c.Wait(t.Context())
		closeProducer(t, p)
		if !p.HoldsNothing() {
			t.Error("buffer space is still reserved after Close")
		}
	})
}

// A batch is stored but its response is lost, the retry is refused for the moment, and then the server forgets the
// producer. Sending the batch under a new identity would store it twice.
func TestLostResponseIsRememberedAfterAnotherFailure(t *testing.T) {
	for _, forgotten := range []producer.Code{producer.CodeUnknownProducerID, producer.CodeOutOfOrderSequence} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(faultsInOrder(fault{loseResponse: true}, fault{code: producer.CodeTopicDeleting}, fault{code: forgotten}))
			p := w.producer()

			wantFailure(t, sendAll(p, 0, 1)[0], producer.CodeUndecided, openapi.Unknown)
			wantOffset(t, sendAll(p, 1, 1)[0], 1, false)

			closeProducer(t, p)
			w.wantLog(0, "r0", "r1")
		})
	}
}

// The second half of a split batch is split again. Its parts do not begin at the first record of the original batch,
// and each future must still find its own result.
func TestFuturesOfABatchThatIsSplitTwice(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		tooLarge := fault{code: producer.CodeTooLarge}
		w.setFaults(faultsInOrder(tooLarge, fault{}, tooLarge))
		p := w.producer(producer.WithBatchBytes(1<<16), producer.WithLinger(time.Second))

		futures := sendAll(p, 0, 8)
		closeProducer(t, p)
		w.wantAppends(0, "0:0", "0:0", "0:4", "0:4", "0:6")
		wantOffsets(t, futures, 0)
	})
}

// A proxy may deliver a copy of a refused request after the producer has given up. A caller that was told not-applied
// would send the record again, and store it twice.
func TestGivingUpAfterARetryableRefusalIsUnknown(t *testing.T) {
	for name, options := range map[string][]producer.Option{
		"exactly once":           nil,
		"at least once":          {producer.WithDelivery(producer.AtLeastOnce)},
		"at least once, 1 retry": {producer.WithDelivery(producer.AtLeastOnce), producer.WithRetries(1)},
		"at most once":           {producer.WithDelivery(producer.AtMostOnce)},
	} {
		for _, code := range []producer.Code{producer.CodeNotReady, producer.CodeTopicDeleting} {
			t.Run(name+"/"+string(code), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					var refused []byte
					w.setFaults(func(r request) fault {
						if r.Op != "append" {
							return fault{}
						}
						refused = r.Body
						return fault{code: code}
					})
					p := w.producer(shortTimeouts(options...)...)
					_, err := sendAll(p, 0, 1)[0].Wait(t.Context())
					closeProducer(t, p)

					late := httptest.NewRequest(http.MethodPost, "/topics/t/partitions/0/batches", bytes.NewReader(refused))
					late.Header.Set("Content-Type", batch.ContentType)
					w.handler.ServeHTTP(httptest.NewRecorder(), late)
					w.wantLog(0, "r0")
					if producer.OutcomeOf(err) != openapi.Unknown {
						t.Errorf("got %v, want the outcome unknown", err)
					}
				})
			})
		}
	}
}

func TestTooLargeAfterALostRequestFailsAlone(t *testing.T) {
	for code, refusal := range map[producer.Code]fault{
		producer.CodeTooLarge:      {code: producer.CodeTooLarge},
		producer.CodeForeignAnswer: {status: http.StatusRequestEntityTooLarge},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(func(r request) fault {
				switch {
				case r.Op != "append" || r.BaseSeq != 0 || r.Epoch != 0:
					return fault{}
				case r.Try == 1:
					return fault{loseRequest: true}
				}
				return refusal
			})

			p := w.producer()

			futures := sendAll(p, 0, 4)
			wantFailure(t, futures[0], code, openapi.Unknown)
			wantOffsets(t, futures[1:], 0)

			closeProducer(t, p)
			w.wantLog(0, "r1", "r2", "r3")
		})
	}
}
