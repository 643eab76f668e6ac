package storetest

import (
	"reflect"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// testSequenceRules tests the epoch and sequence checks for idempotent producers, as listed in package
// sequence. Each case gets its own topic and producer ID.
func testSequenceRules(t *testing.T, f Factory) {
	rows := []struct {
		name string
		run  func(e *testEnv, p store.Partition, pid int64)
	}{
		{"in-order", testInOrderAppends},
		{"must-start-at-zero", testSequenceMustStartAtZero},
		{"gap", testSequenceGapRejected},
		{"overlap", testSequenceOverlapRejected},
		{"reused", testSequenceReuseRejected},
		{"epochs", testNewEpochFencesOldEpochs},
		{"epoch-before-sequence", testEpochCheckedBeforeSequence},
		{"tombstone", testExpiredProducerNeedsNewEpoch},
		{"limits-of-numbers", testMaxEpochAndSequence},
		{"independent", testSequencesPerProducerAndPartition},
		{"plain", testPlainAppendsNotDeduplicated},
	}

	e := newTestEnv(t, f)
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			e.enterSubtest(t)
			row.run(e, e.createTopic(), e.newProducerID())
		})
	}
}

// expectStateUnchanged runs action, and fails the test if the producer's state or the partition's bounds or
// size have changed.
func (e *testEnv) expectStateUnchanged(p store.Partition, pid int64, action func()) {
	e.t.Helper()
	bounds := e.partitionInfo(p)
	before := e.producerState(p, pid)
	action()
	after := e.producerState(p, pid)
	if !sameProducerState(&after, &before) {
		e.t.Errorf("the state is now %+v, it was %+v", after, before)
	}
	if now := e.partitionInfo(p); !reflect.DeepEqual(now.Bounds, bounds.Bounds) || now.Bytes != bounds.Bytes {
		e.t.Errorf("the partition is now %+v, it was %+v", now, bounds)
	}
}

func testInOrderAppends(e *testEnv, p store.Partition, pid int64) {
	first := e.expectStored(idempotentAppend(p, pid, 0, 0, 3), 0)
	if !e.factory.Traits.RealTime && !sameTime(first.AppendedAt, e.clock.Now()) {
		e.t.Errorf("appended at %v, want %v", first.AppendedAt, e.clock.Now())
	}

	e.expectStored(idempotentAppend(p, pid, 0, 3, 1), 3)
	e.expectStored(idempotentAppend(p, pid, 0, 4, 10), 4)
	s := e.producerState(p, pid)
	sequencesMatch := s.Epoch == 0 && s.FirstSeq == 0 && s.NextSeq == 14
	if !sequencesMatch || s.LastOffset != 13 || len(s.Recent) != 3 {
		e.t.Errorf("state %+v", s)
	}
	if !sameTime(e.producerState(p, pid).ExpiresAt, s.LastTimestamp.Add(7*24*time.Hour)) {
		e.t.Errorf("expires at %v, last batch at %v", e.producerState(p, pid).ExpiresAt, s.LastTimestamp)
	}

	e.expectBounds(p, 0, 14)
}

func testSequenceMustStartAtZero(e *testEnv, p store.Partition, pid int64) {
	e.expectOutOfOrder(idempotentAppend(p, pid, 0, 5, 1), 0, nil, nil)
	e.expectOutOfOrder(idempotentAppend(p, pid, 3, 1, 2), 0, nil, nil)
	_, err := e.PartitionProducer(e.ctx, p, pid)
	e.expectErrorCode("state after refusals", err, store.CodeUnknownProducerID)
	e.expectBounds(p, 0, 0)
	e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 0)
}

func testSequenceGapRejected(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 2, 0, 2), 0)
	e.expectStateUnchanged(p, pid, func() {
		for _, base := range []int64{3, 4, 1000, sequence.Max} {
			e.expectOutOfOrder(idempotentAppend(p, pid, 2, base, 1), 2, new(int64(1)), new(int64(2)))
		}
	})
	e.expectStored(idempotentAppend(p, pid, 2, 2, 1), 2)
}

func testSequenceOverlapRejected(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 0, 0, 2), 0)
	e.expectStored(idempotentAppend(p, pid, 0, 2, 4), 2)
	e.expectStored(idempotentAppend(p, pid, 0, 6, 1), 6)

	e.expectStateUnchanged(p, pid, func() {
		for _, r := range [][2]int64{
			{6, 2}, {0, 8}, {5, 3}, // {first sequence, count} of batches with both stored and new sequences
			{0, 1}, {1, 1}, {2, 3}, {3, 3}, // sequence ranges that cover only part of a stored batch
			{0, 6}, {2, 5}, {0, 7}, {1, 2}, // sequence ranges that span several stored batches
		} {
			e.expectSequenceOverlap(idempotentAppend(p, pid, 0, r[0], int(r[1])), 7)
		}
	})

	e.expectDuplicate(idempotentAppend(p, pid, 0, 2, 4), 2)
	e.expectStored(idempotentAppend(p, pid, 0, 7, 1), 7)
}

func testSequenceReuseRejected(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 0, 0, 2), 0)
	e.expectStored(idempotentAppend(p, pid, 0, 2, 1), 2)
	e.expectStateUnchanged(p, pid, func() {
		e.expectSequenceReused(idempotentBatchAppend(p, pid, 0, 0, Batch("other", 2)), 0)
		e.expectSequenceReused(idempotentBatchAppend(p, pid, 0, 2, Batch("other", 1)), 2)
	})
	e.expectDuplicate(idempotentAppend(p, pid, 0, 0, 2), 0)
	e.expectValues(p, 0, "0.0-0", "0.0-1", "0.2-0")
}

func testNewEpochFencesOldEpochs(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 0, 0, 2), 0)
	e.expectStateUnchanged(p, pid, func() {
		e.expectOutOfOrder(idempotentAppend(p, pid, 1, 2, 1), 0, new(int64(1)), new(int64(0)))
	})

	e.expectStored(idempotentAppend(p, pid, 5, 0, 1), 2)
	e.expectStateUnchanged(p, pid, func() {
		for epoch := range int64(5) {
			e.expectFenced(idempotentAppend(p, pid, epoch, 0, 2), 5)
			e.expectFenced(idempotentAppend(p, pid, epoch, 2, 1), 5)
		}
	})

	e.expectStored(idempotentAppend(p, pid, 5, 1, 1), 3)
	s := e.producerState(p, pid)
	beganAnew := s.FirstSeq == 0 && s.NextSeq == 2 && len(s.Recent) == 2
	if s.Epoch != 5 || !beganAnew {
		e.t.Errorf("the new epoch did not begin anew: %+v", s)
	}
}

func testEpochCheckedBeforeSequence(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 2, 0, 2), 0)
	e.expectStateUnchanged(p, pid, func() {
		// A stale epoch takes precedence over a sequence gap.
		e.expectFenced(idempotentAppend(p, pid, 1, 100, 1), 2)
		// A stale epoch takes precedence over a sequence overlap.
		e.expectFenced(idempotentAppend(p, pid, 1, 1, 5), 2)
		// A stale epoch takes precedence over a reused sequence.
		e.expectFenced(idempotentBatchAppend(p, pid, 1, 0, Batch("other", 2)), 2)
		// A new epoch must restart at sequence 0, and cannot continue the old epoch's sequence.
		e.expectOutOfOrder(idempotentAppend(p, pid, 3, 2, 1), 0, new(int64(1)), new(int64(2)))
	})
}

func testExpiredProducerNeedsNewEpoch(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, 3, 0, 2), 0)
	e.expireProducer(p, pid)

	for _, a := range []store.Append{
		idempotentAppend(p, pid, 3, 2, 1),
		idempotentAppend(p, pid, 3, 0, 2),
		idempotentAppend(p, pid, 3, 9, 1),
		idempotentAppend(p, pid, 2, 0, 1),
	} {
		at := e.expectProducerExpired(a, 1, 3)
		if !e.factory.Traits.RealTime && !sameTime(at, e.clock.Now()) {
			e.t.Errorf("expired at %v, want %v", at, e.clock.Now())
		}
	}
	d := e.expectRejected(idempotentAppend(p, pid, 4, 2, 1), store.CodeOutOfOrderSequence).Sequence
	if d == nil || d.ExpectedSeq != 0 || d.ReceivedSeq != 2 {
		e.t.Errorf("a higher epoch above sequence 0: %+v", d)
	}
	e.expectBounds(p, 0, 2)

	e.expectStored(idempotentAppend(p, pid, 4, 0, 1), 2)
	e.expectFenced(idempotentAppend(p, pid, 3, 2, 1), 4)
	if s := e.producerState(p, pid); s.Epoch != 4 || s.NextSeq != 1 || len(s.Recent) != 1 {
		e.t.Errorf("state %+v", s)
	}
}

func testMaxEpochAndSequence(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(idempotentAppend(p, pid, sequence.Max-1, 0, 1), 0)
	e.expectStored(idempotentAppend(p, pid, sequence.Max, 0, 1), 1)
	e.expectDuplicate(idempotentAppend(p, pid, sequence.Max, 0, 1), 1)
	e.expectFenced(idempotentAppend(p, pid, sequence.Max-1, 1, 1), sequence.Max)
	e.expectOutOfOrder(idempotentAppend(p, pid, sequence.Max, sequence.Max, 1),
		1, new(int64(0)), new(int64(sequence.Max)))
	e.expectRejected(idempotentAppend(p, sequence.Max, 0, 0, 1), store.CodeUnknownProducerID)
}

func testSequencesPerProducerAndPartition(e *testEnv, p store.Partition, pid int64) {
	other := e.newProducerID()
	q := e.createTopic()

	e.expectStored(idempotentAppend(p, pid, 0, 0, 2), 0)
	e.expectOutOfOrder(idempotentAppend(p, other, 0, 2, 1), 0, nil, nil)
	e.expectOutOfOrder(idempotentAppend(q, pid, 0, 2, 1), 0, nil, nil)
	e.expectStored(idempotentAppend(q, pid, 0, 0, 1), 0)
	e.expectStored(idempotentAppend(p, other, 9, 0, 1), 2)
	e.expectStored(idempotentAppend(p, pid, 0, 2, 1), 3)

	e.expireProducer(q, pid)
	e.expectStored(idempotentAppend(p, pid, 0, 3, 1), 4)
	e.expectDuplicate(idempotentAppend(p, other, 9, 0, 1), 2)
}

func testPlainAppendsNotDeduplicated(e *testEnv, p store.Partition, pid int64) {
	e.expectStored(plainAppend(p, "a", "b"), 0)
	e.expectStored(plainAppend(p, "a", "b"), 2) // without a producer ID, a retry is stored again
	e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 4)
	e.expectStored(plainAppend(p, "c"), 5)
	e.expectStored(idempotentAppend(p, pid, 0, 1, 1), 6)
	e.expectValues(p, 0, "a", "b", "a", "b", "0.0-0", "c", "0.1-0")
	if i := e.partitionInfo(p); i.Producers != 1 {
		e.t.Errorf("%d producers, want 1", i.Producers)
	}
}
