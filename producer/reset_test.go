package producer_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestC16GapAtTheHead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &hookRecorder{}
		p := w.producer(producer.WithHook(h.hook))

		wantOffsets(t, sendAll(p, 0, 3), 0)
		if err := w.store.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}

		w.createTopic("t")
		wantOffsets(t, sendAll(p, 3, 2), 0)

		closeProducer(t, p)
		w.wantLog(0, "r3", "r4")
		if got := h.reasons(); !slices.Equal(got, []producer.ResetReason{producer.ResetGap}) {
			t.Errorf("got resets for %v, want one for a gap", got)
		}
		if got := w.appends(0); !slices.Equal(got[len(got)-2:], []string{"1:0", "1:1"}) {
			t.Errorf("sent %q, want it to end with 1:0 and 1:1", got)
		}
	})
}

// A server that has forgotten the producer may still have the batch whose response was lost.
func TestGapAfterALostResponse(t *testing.T) {
	for _, code := range []producer.Code{producer.CodeOutOfOrderSequence, producer.CodeUnknownProducerID} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(func(r request) fault {
				switch {
				case r.BaseSeq == 0:
					return fault{}
				case r.Try == 1:
					return fault{loseResponse: true}
				}
				return fault{code: code}
			})

			p := w.producer()

			wantOffsets(t, sendAll(p, 0, 1), 0)
			wantFailure(t, sendAll(p, 1, 1)[0], producer.CodeUndecided, openapi.Unknown)
			wantOffsets(t, sendAll(p, 2, 1), 2)

			closeProducer(t, p)
			w.wantLog(0, "r0", "r1", "r2")
		})
	}
}

func TestC17OtherPartitionKeepsEpochUntilDrained(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			switch {
			case r.Partition == 0 && isFirstTry(r, 0):
				return fault{code: producer.CodeInvalidArgument}
			case r.Partition == 1 && r.Epoch == 0 && r.Try == 1:
				return fault{loseResponse: true, responseDelay: time.Second}
			}
			return fault{}
		})

		p := w.producer()
		bad := p.Send(t.Context(), recTo(0, "bad"))
		a := p.Send(t.Context(), recTo(1, "a"))
		b := p.Send(t.Context(), recTo(1, "b"))
		wantFailure(t, bad, producer.CodeInvalidArgument, openapi.NotApplied)
		synctest.Wait()                         // the epoch rises after the failure is reported
		c := p.Send(t.Context(), recTo(1, "c")) // while a and b are undecided
		wantOffset(t, a, 0, true)
		wantOffset(t, b, 1, true)
		wantOffset(t, c, 2, false)

		closeProducer(t, p)
		w.wantLog(1, "a", "b", "c")
		w.wantAppends(1, "0:0", "0:1", "0:0", "0:1", "1:0")
	})
}

func TestC18OtherPartitionStartsAtZero(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		wantOffset(t, p.Send(t.Context(), recTo(1, "a")), 0, false)
		w.setFaults(func(r request) fault {
			if r.Partition == 0 && isFirstTry(r, 0) {
				return fault{code: producer.CodeInvalidArgument}
			}
			return fault{}
		})

		wantFailure(t, p.Send(t.Context(), rec("bad")), producer.CodeInvalidArgument, openapi.NotApplied)
		synctest.Wait()
		wantOffset(t, p.Send(t.Context(), recTo(1, "b")), 1, false)

		closeProducer(t, p)
		w.wantAppends(1, "0:0", "1:0")
	})
}

func TestC19C20FencedIsFatal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		wantOffset(t, sendAll(p, 0, 1)[0], 0, false)
		other := w.producer() // takes over the ID
		other.SetIdentity(0, 1)
		wantOffset(t, other.Send(t.Context(), rec("other")), 1, false)
		futures := sendAll(p, 1, 8)
		wantFailure(t, futures[0], producer.CodeProducerFenced, openapi.NotApplied)

		for _, f := range futures[1:] {
			if _, err := f.Wait(t.Context()); !errors.Is(err, producer.CodeProducerFenced) {
				t.Errorf("got %v, want %v", err, producer.CodeProducerFenced)
			}
		}

		before := w.count("append")
		wantFailure(t, p.Send(t.Context(), rec("late")), producer.CodeProducerFenced, openapi.NotApplied)
		if err := p.Close(t.Context()); !errors.Is(err, producer.CodeProducerFenced) {
			t.Errorf("Close: got %v, want %v", err, producer.CodeProducerFenced)
		}

		closeProducer(t, other)
		if n := w.count("append"); n != before {
			t.Errorf("got %d appends after the fatal error, want none", n-before)
		}
		w.wantLog(0, "r0", "other")
	})
}

func TestC20UnauthenticatedIsFatal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if r.Op == "append" {
				return fault{code: producer.CodeUnauthenticated}
			}
			return fault{}
		})

		p := w.producer(producer.WithMaxInFlight(1))

		futures := sendAll(p, 0, 3)
		for _, f := range futures {
			wantFailure(t, f, producer.CodeUnauthenticated, openapi.NotApplied)
		}

		_ = p.Close(t.Context())
		w.wantAppends(0, "0:0")
	})
}

func TestC32ExpiredGoesOnUnderNextEpoch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &hookRecorder{}
		p := w.producer(producer.WithHook(h.hook))

		wantOffsets(t, sendAll(p, 0, 2), 0)
		if err := w.store.ExpireProducer(context.Background(), w.partition(0), 0); err != nil {
			t.Fatal(err)
		}
		wantOffsets(t, sendAll(p, 2, 5), 2)

		closeProducer(t, p)
		w.wantLog(0, "r0", "r1", "r2", "r3", "r4", "r5", "r6")
		if got := h.reasons(); !slices.Equal(got, []producer.ResetReason{producer.ResetExpired}) {
			t.Errorf("got resets for %v, want one for an expiry", got)
		}
	})
}

// An append is stored, its response is lost, and then the producer's state expires. The tombstone shows that the
// batch is stored, so it is not written again.
func TestC33ExpiredBeforeTheRetry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		wantOffset(t, sendAll(p, 0, 1)[0], 0, false)
		w.setFaults(func(r request) fault {
			if isFirstTry(r, 1) || isFirstTry(r, 2) {
				f := fault{loseResponse: true}
				if r.BaseSeq == 2 {
					f.then = func() { _ = w.store.ExpireProducer(context.Background(), w.partition(0), 0) }
				}
				return f
			}
			return fault{loseRequest: isFirstTry(r, 3)}
		})

		futures := sendAll(p, 1, 3)
		wantOffset(t, futures[0], -1, true)
		wantOffset(t, futures[1], -1, true)
		wantOffset(t, futures[2], 3, false)

		closeProducer(t, p)
		w.wantLog(0, "r0", "r1", "r2", "r3")
	})
}

func TestC32UnknownProducerGetsAnotherID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &hookRecorder{}
		p := w.producer(producer.WithHook(h.hook))
		p.SetIdentity(4711, 3)
		a, b := sendAll(p, 0, 3), p.Send(t.Context(), recTo(1, "x"))
		wantOffsets(t, a, 0)
		wantOffset(t, b, 0, false)

		closeProducer(t, p)
		w.wantLog(0, "r0", "r1", "r2")
		if n := w.count("allocate"); n != 1 {
			t.Errorf("%d producer IDs were allocated, want 1", n)
		}

		for _, r := range h.resets {
			if r.Reason != producer.ResetUnknownID || r.OldPID != 4711 || r.PID != 0 {
				t.Errorf("got the reset %+v, want one from the unknown ID 4711 to ID 0", r)
			}
		}
	})
}

func TestC34SharedIdentityIsFound(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p, q := w.producer(), w.producer()
		wantOffset(t, p.Send(t.Context(), rec("p0")), 0, false)
		q.SetIdentity(0, 0)
		e := wantFailure(t, q.Send(t.Context(), rec("q0")), producer.CodeSequenceReused, openapi.NotApplied)
		if e.Problem == nil || e.Problem.OriginalOffset == nil || *e.Problem.OriginalOffset != 0 {
			t.Errorf("got the problem %+v, want the original offset 0", e.Problem)
		}
		wantOffset(t, q.Send(t.Context(), rec("q1")), 1, false) // under an ID of its own
		wantOffset(t, p.Send(t.Context(), rec("p1")), 2, false)
		closeProducer(t, p)
		closeProducer(t, q)
		w.wantLog(0, "p0", "q1", "p1")
	})
}

// When access control is switched on, no principal owns the producer IDs that were issued before.
func TestForbiddenIDIsReplaced(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		p := w.producer()

		wantOffset(t, p.Send(t.Context(), rec("a")), 0, false)
		w.setFaults(func(r request) fault {
			if r.Op == "append" && r.PID == 0 {
				return fault{code: producer.CodeForbidden}
			}
			return fault{}
		})
		wantFailure(t, p.Send(t.Context(), rec("b")), producer.CodeForbidden, openapi.NotApplied)
		wantOffset(t, p.Send(t.Context(), rec("c")), 1, false)

		closeProducer(t, p)
		w.wantLog(0, "a", "c")
	})
}

func TestC35CancelledCallKeepsItsSequence(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if r.Op == "append" && r.BaseSeq == 1 && r.Try < 3 {
				return fault{loseRequest: true}
			}
			return fault{}
		})

		p := w.producer()
		a := p.Send(t.Context(), rec("r0"))
		ctx, cancel := context.WithCancel(t.Context())
		b := p.Send(ctx, rec("r1"))
		cancel()
		if _, err := b.Wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Wait: got %v, want %v", err, context.Canceled)
		}

		c := p.Send(t.Context(), rec("r2"))
		wantOffset(t, a, 0, false)
		wantOffset(t, c, 2, false)
		wantOffset(t, b, 1, false)

		closeProducer(t, p)
		w.wantLog(0, "r0", "r1", "r2")
	})
}
