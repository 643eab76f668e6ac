package storetest

import (
	"fmt"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func testAtomicWrites(t *testing.T, f Factory) {
	t.Run("unsupported", func(t *testing.T) { testUnsupportedWriteFeaturesRejected(newTestEnv(t, f)) })
	t.Run("condition", func(t *testing.T) { testConditionalAppend(newTestEnv(t, f)) })
	t.Run("whole", func(t *testing.T) { testAtomicWriteAcrossPartitions(newTestEnv(t, f)) })
	t.Run("not-at-all", func(t *testing.T) { testInvalidAppendRejectsWholeWrite(newTestEnv(t, f)) })
	t.Run("torn", func(t *testing.T) { testPartlyDuplicateWriteRejected(newTestEnv(t, f)) })
	t.Run("seen-at-once", func(t *testing.T) { testAtomicWriteVisibility(newTestEnv(t, f)) })
}

// withExpectedOffset makes an append conditional: it is stored only if the partition's next offset equals
// offset.
func withExpectedOffset(offset int64, a store.Append) store.Append {
	a.ExpectedOffset = &offset
	return a
}

// appendAtomically commits several appends as one atomic write.
func (e *testEnv) appendAtomically(appends ...store.Append) ([]store.Ack, error) {
	return e.Commit(e.ctx, store.Unit{Principal: e.principal, Appends: appends})
}

// testUnsupportedWriteFeaturesRejected checks that a write that uses a feature the engine lacks fails with
// CodeUnsupported, instead of being stored with the feature ignored.
func testUnsupportedWriteFeaturesRejected(e *testEnv) {
	p, q := e.createTopic(), e.createTopic()
	for capability, u := range map[string]store.Unit{
		"keys":         {Key: &store.Key{Text: "k"}, Appends: []store.Append{plainAppend(p, "x")}},
		"conditions":   {Appends: []store.Append{withExpectedOffset(0, plainAppend(p, "x"))}},
		"transactions": {Appends: []store.Append{plainAppend(p, "x"), plainAppend(q, "y")}},
		"consumers":    {Positions: []store.PositionCommit{{Partition: p, Consumer: "c"}}},
	} {
		if !e.hasCapability(capability) {
			_, err := e.Commit(e.ctx, u)
			e.expectErrorCode(capability, err, store.CodeUnsupported)
		}
	}

	e.expectBounds(p, 0, 0)
	e.expectBounds(q, 0, 0)
}

// testConditionalAppend checks that an append's ExpectedOffset is enforced, but only after the duplicate and
// sequence checks.
func testConditionalAppend(e *testEnv) {
	e.skipUnlessSupported("conditions")
	p := e.createTopic()
	pid := e.newProducerID()
	mismatch := func(a store.Append, end int64) {
		e.t.Helper()
		if err := e.expectRejected(a, store.CodeOffsetMismatch); err.Bounds == nil || err.Bounds.HighWatermark != end {
			e.t.Errorf("bounds %+v, want the end at %d", err.Bounds, end)
		}
	}

	mismatch(withExpectedOffset(1, idempotentAppend(p, pid, 0, 0, 2)), 0)
	e.expectStored(withExpectedOffset(0, idempotentAppend(p, pid, 0, 0, 2)), 0)
	e.expectDuplicate(withExpectedOffset(0, idempotentAppend(p, pid, 0, 0, 2)), 0)

	mismatch(withExpectedOffset(0, idempotentAppend(p, pid, 0, 2, 1)), 2)
	mismatch(withExpectedOffset(3, plainAppend(p, "x")), 2)
	e.expectOutOfOrder(withExpectedOffset(0, idempotentAppend(p, pid, 0, 3, 1)), 2, new(int64(1)), new(int64(0)))

	e.expectStored(withExpectedOffset(2, idempotentAppend(p, pid, 0, 2, 1)), 2)
	e.expectStored(withExpectedOffset(3, plainAppend(p, "x")), 3)
	e.expectBounds(p, 0, 4)
}

// testAtomicWriteAcrossPartitions checks that an atomic write to several partitions and topics returns its
// acknowledgements in request order, also when it is retried.
func testAtomicWriteAcrossPartitions(e *testEnv) {
	e.skipUnlessSupported("transactions")
	p, other := e.createNamedTopic("two", 2), e.createTopic()
	q := store.Partition{Topic: "two", Number: 1}
	pid := e.newProducerID()
	e.expectStored(plainAppend(q, "x"), 0)

	appends := []store.Append{
		idempotentAppend(q, pid, 0, 0, 2),
		idempotentAppend(p, pid, 0, 0, 1),
		plainAppend(other, "y", "z"),
	}
	acks, err := e.appendAtomically(appends...)
	if err != nil || len(acks) != 3 {
		e.t.Fatalf("%+v, %v", acks, err)
	}

	for i, want := range []store.Ack{
		{BaseOffset: 1, LastOffset: 2, NextSeq: 2},
		{BaseOffset: 0, LastOffset: 0, NextSeq: 1},
		{BaseOffset: 0, LastOffset: 1, NextSeq: -1},
	} {
		if acks[i].AppendedAt.IsZero() {
			e.t.Errorf("append %d has no time", i)
		}
		want.AppendedAt = acks[i].AppendedAt
		if acks[i] != want {
			e.t.Errorf("append %d: %+v, want %+v", i, acks[i], want)
		}
	}

	check := func() {
		e.t.Helper()
		again, err := e.appendAtomically(appends[:2]...)
		if err != nil || len(again) != 2 {
			e.t.Fatalf("repeat: %+v, %v", again, err)
		}
		for i := range again {
			sameBatch := again[i].BaseOffset == acks[i].BaseOffset && sameTime(again[i].AppendedAt, acks[i].AppendedAt)
			if !again[i].Duplicate || !sameBatch {
				e.t.Errorf("repeat of append %d: %+v, want %+v", i, again[i], acks[i])
			}
		}
		e.expectValues(q, 0, "x", "0.0-0", "0.0-1")
		e.expectValues(p, 0, "0.0-0")
		e.expectValues(other, 0, "y", "z")
	}
	check()
	if e.factory.Reopen != nil {
		e.restartEngine(true)
		check()
	}

	_, err = e.appendAtomically(
		idempotentAppend(p, pid, 0, 1, 1),
		idempotentAppend(q, pid, 0, 2, 1),
		idempotentAppend(p, pid, 0, 2, 1),
	)
	got := e.expectErrorCode("two appends to one partition", err, store.CodeInvalidArgument)
	if got.Pointer != "/appends/2" {
		e.t.Errorf("pointer %q", got.Pointer)
	}
}

// testInvalidAppendRejectsWholeWrite checks that one invalid append makes a whole atomic write fail, and that
// the error identifies that append.
func testInvalidAppendRejectsWholeWrite(e *testEnv) {
	e.skipUnlessSupported("transactions", "conditions")
	p := e.createTopic()
	q := e.createTopic()
	strict := e.createTopic(func(c *store.Config) { c.RequireIdempotence, c.MaxBatchBytes = true, 100 })
	pid := e.newProducerID()
	other := e.asPrincipal("alice").newProducerIDForOwner("alice")
	e.expectStored(idempotentAppend(p, pid, 1, 0, 2), 0)
	e.expectStored(idempotentAppend(q, pid, 1, 0, 2), 0)

	for _, c := range []struct {
		bad  store.Append
		code store.Code
	}{
		{idempotentAppend(store.Partition{Topic: "none"}, pid, 1, 2, 1), store.CodeUnknownTopic},
		{idempotentAppend(store.Partition{Topic: q.Topic, Number: 1}, pid, 1, 2, 1), store.CodeUnknownPartition},
		{plainAppend(strict, "x"), store.CodeIdempotenceRequired},
		{idempotentAppend(strict, pid, 1, 0, 100), store.CodeTooLarge},
		{idempotentAppend(q, other, 0, 0, 1), e.wrongOwnerErrorCode()},
		{idempotentAppend(q, pid, 1, 3, 1), store.CodeOutOfOrderSequence},
		{idempotentAppend(q, pid, 1, 1, 1), store.CodeSequenceOverlap},
		{idempotentBatchAppend(q, pid, 1, 0, Batch("other", 2)), store.CodeSequenceReused},
		{idempotentAppend(q, pid, 0, 2, 1), store.CodeProducerFenced},
		{withExpectedOffset(9, idempotentAppend(q, pid, 1, 2, 1)), store.CodeOffsetMismatch},
	} {
		good := idempotentAppend(p, pid, 1, 2, 1)
		for i, appends := range [][]store.Append{{c.bad, good}, {good, c.bad}} {
			e.expectStateUnchanged(p, pid, func() {
				_, err := e.appendAtomically(appends...)
				if got := e.expectErrorCode(string(c.code), err, c.code); got.Pointer != fmt.Sprintf("/appends/%d", i) {
					e.t.Errorf("%s: pointer %q, want that of append %d", c.code, got.Pointer, i)
				}
			})
		}
	}

	_, err := e.appendAtomically(
		idempotentAppend(strict, pid, 1, 0, 100),
		idempotentAppend(store.Partition{Topic: "none"}, pid, 1, 2, 1),
	)
	e.expectErrorCode("the size comes after all topics", err, store.CodeUnknownTopic)
	e.expectBounds(q, 0, 2)
	e.expectStored(idempotentAppend(p, pid, 1, 2, 1), 2)
}

// testPartlyDuplicateWriteRejected checks that an atomic write is rejected if it combines a new batch with one
// that is already stored.
func testPartlyDuplicateWriteRejected(e *testEnv) {
	e.skipUnlessSupported("transactions")
	p, q := e.createTopic(), e.createTopic()
	pid := e.newProducerID()
	e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 0)

	_, err := e.appendAtomically(idempotentAppend(q, pid, 0, 0, 1), idempotentAppend(p, pid, 0, 0, 1))
	if got := e.expectErrorCode("torn", err, store.CodeSequenceOverlap); got.Pointer != "/appends/1" {
		e.t.Errorf("pointer %q", got.Pointer)
	}
	e.expectBounds(q, 0, 0)
}

// testAtomicWriteVisibility checks that concurrent readers never see an atomic write in only one of its two
// partitions.
func testAtomicWriteVisibility(e *testEnv) {
	e.skipUnlessSupported("transactions")
	p, q := e.createTopic(), e.createTopic()

	stop := make(chan struct{})
	var readers sync.WaitGroup
	for _, order := range [][2]store.Partition{{p, q}, {q, p}} {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				first, errFirst := e.Bounds(e.ctx, order[0])
				second, errSecond := e.Bounds(e.ctx, order[1])
				if errFirst != nil || errSecond != nil || second.HighWatermark < first.HighWatermark {
					e.t.Errorf("%d records in one, then %d in the other (%v, %v)",
						first.HighWatermark, second.HighWatermark, errFirst, errSecond)
					return
				}
			}
		})
	}

	for range 50 {
		if _, err := e.appendAtomically(plainAppend(p, "x"), plainAppend(q, "y")); err != nil {
			e.t.Errorf("unit: %v", err)
		}
	}

	close(stop)
	readers.Wait()
}
