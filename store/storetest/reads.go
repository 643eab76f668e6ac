package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testReads(t *testing.T, f Factory) {
	t.Run("empty", func(t *testing.T) { testReadEmptyPartition(newTestEnv(t, f)) })
	t.Run("from-anywhere", func(t *testing.T) { testReadFromEveryOffset(newTestEnv(t, f)) })
	t.Run("bounds", func(t *testing.T) { testReadOutOfRange(newTestEnv(t, f)) })
	t.Run("limits", func(t *testing.T) { testReadLimits(newTestEnv(t, f)) })
	t.Run("owned", func(t *testing.T) { testReadReturnsCopy(newTestEnv(t, f)) })
}

func testReadEmptyPartition(e *testEnv) {
	p := e.createTopic()
	values, r := e.mustRead(store.Read{Partition: p, MaxRecords: 10, MaxBytes: 1000})
	if len(values) != 0 || r.Bounds.Earliest != 0 || r.Bounds.HighWatermark != 0 {
		e.t.Errorf("read %+v", r)
	}
}

// appendMixedSizeBatches appends batches of 1, 3, 1, 5 and 2 records to an empty partition, and returns the
// twelve record values.
func (e *testEnv) appendMixedSizeBatches(p store.Partition) []string {
	e.t.Helper()
	pid := e.newProducerID()
	var values []string
	next := int64(0)
	for _, n := range []int{1, 3, 1, 5, 2} {
		e.expectStored(idempotentAppend(p, pid, 0, next, n), next)
		for i := range n {
			values = append(values, fmt.Sprintf("0.%d-%d", next, i))
		}
		next += int64(n)
	}
	return values
}

func testReadFromEveryOffset(e *testEnv) {
	p := e.createTopic()
	values := e.appendMixedSizeBatches(p)
	id := e.expectBounds(p, 0, 12).TopicID
	for offset := range int64(13) {
		e.expectValues(p, offset, values[offset:]...)
		got, r := e.mustRead(store.Read{Partition: p, Offset: offset, MaxRecords: 100, MaxBytes: 1 << 20})
		boundsMatch := r.Bounds.Earliest == 0 && r.Bounds.HighWatermark == 12 && r.Bounds.TopicID == id
		if !slices.Equal(got, values[offset:]) || !boundsMatch {
			e.t.Errorf("from %d: %v, %+v", offset, got, r)
		}
	}
}

func testReadOutOfRange(e *testEnv) {
	p := e.createTopic()
	values := e.appendMixedSizeBatches(p)
	expect := func(offset int64, code store.Code, earliest int64) {
		e.t.Helper()
		_, err := e.Read(e.ctx, store.Read{Partition: p, Offset: offset, MaxRecords: 1, MaxBytes: 1})
		se := e.expectErrorCode(fmt.Sprintf("read from %d", offset), err, code)

		want := " up to 12"
		if code == store.CodeRecordsTrimmed {
			want = fmt.Sprintf(" from %d", earliest)
		}
		if got := formatValidOffsetRange(&se); got != want {
			e.t.Errorf("read from %d: bounds%s, want%s", offset, got, want)
		}
	}

	expect(13, store.CodeOffsetOutOfRange, 0)
	expect(1<<40, store.CodeOffsetOutOfRange, 0)

	e.mustTrim(p, 6, 6) // offset 6 is in the middle of a batch
	expect(5, store.CodeRecordsTrimmed, 6)
	expect(0, store.CodeRecordsTrimmed, 6)
	expect(13, store.CodeOffsetOutOfRange, 6)
	e.expectValues(p, 6, values[6:]...)
	e.expectValues(p, 12)

	e.mustTrim(p, 12, 12)
	expect(11, store.CodeRecordsTrimmed, 12)
	e.expectValues(p, 12)
}

// testReadLimits checks that a read applies MaxRecords and MaxBytes at batch granularity, and returns at least
// one batch however low the limits are.
func testReadLimits(e *testEnv) {
	p := e.createTopic()
	all := e.appendMixedSizeBatches(p)
	for offset := range int64(12) {
		previous := 0
		for n := 1; n <= 13; n++ {
			values, r := e.mustRead(store.Read{Partition: p, Offset: offset, MaxRecords: n, MaxBytes: 1 << 20})
			if len(values) < min(n, 12-int(offset)) || !slices.Equal(values, all[offset:int(offset)+len(values)]) {
				e.t.Fatalf("%d from %d: %v", n, offset, values)
			}
			if last := r.Batches[len(r.Batches)-1]; len(values)-int(last.Count()) >= n {
				e.t.Errorf("%d from %d: one batch more than needed: %v", n, offset, values)
			}
			if len(values) < previous {
				e.t.Errorf("%d from %d: fewer than for %d", n, offset, n-1)
			}
			previous = len(values)
		}

		values, r := e.mustRead(store.Read{Partition: p, Offset: offset, MaxRecords: 100, MaxBytes: 1})
		if len(r.Batches) != 1 || len(values) == 0 {
			e.t.Errorf("one byte from %d: %d batches, %v", offset, len(r.Batches), values)
		}
	}
}

// testReadReturnsCopy checks that a caller can overwrite the bytes returned by Read without changing the stored
// records.
func testReadReturnsCopy(e *testEnv) {
	p := e.createTopic()
	e.expectStored(plainAppend(p, "first"), 0)
	_, r := e.mustRead(store.Read{Partition: p, MaxRecords: 1, MaxBytes: 100})
	clear(r.Batches[0].Bytes)
	e.expectValues(p, 0, "first")
}

func testWaitForRecords(t *testing.T, f Factory) {
	t.Run("above", func(t *testing.T) {
		e := newTestEnv(t, f)
		p := e.createTopic()
		e.expectStored(plainAppend(p, "a", "b"), 0)
		for offset := range int64(2) {
			if err := e.Wait(e.ctx, p, offset); err != nil {
				e.t.Errorf("wait at %d: %v", offset, err)
			}
		}
	})

	t.Run("append", func(t *testing.T) { testWaitReturnsOnAppend(newTestEnv(t, f)) })
	t.Run("context", func(t *testing.T) { testWaitReturnsOnCancel(newTestEnv(t, f)) })

	t.Run("delete", func(t *testing.T) {
		e := newTestEnv(t, f)
		p := e.createTopic()
		e.expectStored(plainAppend(p, "a"), 0)
		err := e.runWhileReaderIsBlocked(p, 1, func() {
			if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
				e.t.Error(err)
			}
		})
		e.expectErrorCode("wait", err, store.CodeUnknownTopic)
	})

	t.Run("close", func(t *testing.T) {
		if f.Traits.NoClose {
			t.Skip("the engine cannot be closed")
		}

		e := newTestEnv(t, f)
		p := e.createTopic()
		err := e.runWhileReaderIsBlocked(p, 0, func() {
			if err := e.Close(); err != nil {
				e.t.Error(err)
			}
		})
		e.expectErrorCode("wait", err, store.CodeDraining)
	})
}

// runWhileReaderIsBlocked starts the engine's Wait at offset in a goroutine, runs action while Wait is blocked,
// and returns Wait's result.
func (e *testEnv) runWhileReaderIsBlocked(p store.Partition, offset int64, action func()) error {
	e.t.Helper()
	done := make(chan error, 1)
	go func() { done <- e.Wait(e.ctx, p, offset) }()
	select {
	case err := <-done:
		e.t.Fatalf("the wait ended at once: %v", err)
	case <-time.After(20 * time.Millisecond):
		// The engine does not signal that Wait has blocked, so assume that it has after a short delay.
	}

	action()
	select {
	case err := <-done:
		return err
	case <-time.After(20 * time.Second):
		e.t.Fatal("the wait does not end")
		return nil
	}
}

func testWaitReturnsOnAppend(e *testEnv) {
	p, other := e.createTopic(), e.createTopic()
	e.expectStored(plainAppend(p, "a"), 0)

	err := e.runWhileReaderIsBlocked(p, 1, func() {
		e.expectStored(plainAppend(other, "x"), 0)
		e.expectStored(plainAppend(p, "b"), 1)
	})
	if err != nil {
		e.t.Errorf("wait: %v", err)
	}
	e.expectValues(p, 0, "a", "b")
}

func testWaitReturnsOnCancel(e *testEnv) {
	p := e.createTopic()
	ctx, cancel := context.WithCancel(e.ctx)
	outer := e.ctx
	e.ctx = ctx
	err := e.runWhileReaderIsBlocked(p, 0, cancel)
	e.ctx = outer
	if !errors.Is(err, context.Canceled) {
		e.t.Errorf("wait: %v, want %v", err, context.Canceled)
	}
	e.expectStored(plainAppend(p, "a"), 0)
}
