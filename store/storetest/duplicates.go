package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

func testDuplicates(t *testing.T, f Factory) {
	e := newTestEnv(t, f)
	for name, run := range map[string]func(*testEnv, store.Partition, int64){
		"answer":       testDuplicateReturnsOriginalAck,
		"window":       testLastFiveBatchesRemembered,
		"forgotten":    testDuplicateOlderThanLastFiveBatches,
		"after-trim":   testDuplicateAfterTrim,
		"after-bump":   testDuplicateAfterEpochBump,
		"same-payload": testDuplicatePayloadComparison,
	} {
		t.Run(name, func(t *testing.T) {
			e.enterSubtest(t)
			run(e, e.createTopic(), e.newProducerID())
		})
	}
}

// testDuplicateReturnsOriginalAck checks that a retry returns the offsets and append time of the original
// batch, even after later appends.
func testDuplicateReturnsOriginalAck(e *testEnv, p store.Partition, pid int64) {
	first := e.expectStored(idempotentAppend(p, pid, 0, 0, 3), 0)
	e.clock.Add(time.Minute)
	second := e.expectStored(idempotentAppend(p, pid, 0, 3, 1), 3)
	e.clock.Add(time.Minute)

	e.expectStateUnchanged(p, pid, func() {
		for range 3 {
			again := e.expectDuplicate(idempotentAppend(p, pid, 0, 0, 3), 0)
			if !sameTime(again.AppendedAt, first.AppendedAt) {
				e.t.Errorf("the duplicate was appended at %v, the first at %v", again.AppendedAt, first.AppendedAt)
			}
		}
		again := e.expectDuplicate(idempotentAppend(p, pid, 0, 3, 1), 3)
		if !sameTime(again.AppendedAt, second.AppendedAt) {
			e.t.Errorf("the duplicate was appended at %v, the first at %v", again.AppendedAt, second.AppendedAt)
		}
	})
	e.expectValues(p, 0, "0.0-0", "0.0-1", "0.0-2", "0.3-0")
}

// testLastFiveBatchesRemembered checks that a partition remembers each producer's last five batches, regardless
// of their size.
func testLastFiveBatchesRemembered(e *testEnv, p store.Partition, pid int64) {
	sizes := []int{1, 100, 1, 7, 2}
	base := int64(0)
	var sent []store.Append
	for _, n := range sizes {
		a := idempotentAppend(p, pid, 0, base, n)
		e.expectStored(a, base)
		sent = append(sent, a)
		base += int64(n)
	}

	other := e.newProducerID()
	// Batches of another producer must not evict the first producer's five remembered batches.
	for i := range int64(2 * sequence.Window) {
		e.expectStored(idempotentAppend(p, other, 0, i, 1), base+i)
	}
	for _, a := range sent {
		e.expectDuplicate(a, a.Producer.BaseSeq)
	}
	if s := e.producerState(p, pid); len(s.Recent) != sequence.Window || s.FirstSeq != 0 {
		e.t.Errorf("state %+v", s)
	}

	e.expectStored(idempotentAppend(p, pid, 0, base, 1), base+2*sequence.Window)
	if s := e.producerState(p, pid); len(s.Recent) != sequence.Window || s.FirstSeq != 1 {
		e.t.Errorf("state %+v", s)
	}
	e.expectDuplicateWithoutOffsets(sent[0])
	e.expectDuplicate(sent[1], 1)
}

// testDuplicateOlderThanLastFiveBatches checks that a retry older than the producer's last five batches is
// acknowledged as a duplicate, unless it extends into new sequence numbers. The engine no longer remembers the
// original batch, so it compares neither payload nor boundaries; see [sequence.Forgotten].
func testDuplicateOlderThanLastFiveBatches(e *testEnv, p store.Partition, pid int64) {
	for i := range int64(8) {
		e.expectStored(idempotentAppend(p, pid, 0, 2*i, 2), 2*i)
	}

	e.expectStateUnchanged(p, pid, func() {
		for _, r := range [][2]int64{{0, 2}, {0, 1}, {1, 1}, {3, 3}, {5, 1}, {0, 6}, {4, 4}, {0, 16}} {
			e.expectDuplicateWithoutOffsets(idempotentAppend(p, pid, 0, r[0], int(r[1])))
		}
		e.expectDuplicateWithoutOffsets(idempotentBatchAppend(p, pid, 0, 0, Batch("other", 2)))
		e.expectSequenceOverlap(idempotentAppend(p, pid, 0, 4, 13), 16)
		e.expectSequenceOverlap(idempotentAppend(p, pid, 0, 6, 1), 16)
		e.expectDuplicate(idempotentAppend(p, pid, 0, 6, 2), 6)
	})
	e.expectBounds(p, 0, 16)
}

// testDuplicateAfterTrim checks that producer state outlives trimmed records, so that their retries are still
// detected.
func testDuplicateAfterTrim(e *testEnv, p store.Partition, pid int64) {
	first := e.expectStored(idempotentAppend(p, pid, 0, 0, 3), 0)
	e.expectStored(idempotentAppend(p, pid, 0, 3, 2), 3)
	e.mustTrim(p, 5, 5)

	if again := e.expectDuplicate(idempotentAppend(p, pid, 0, 0, 3), 0); !sameTime(again.AppendedAt, first.AppendedAt) {
		e.t.Errorf("the duplicate was appended at %v, the first at %v", again.AppendedAt, first.AppendedAt)
	}
	e.expectDuplicate(idempotentAppend(p, pid, 0, 3, 2), 3)
	e.expectSequenceReused(idempotentBatchAppend(p, pid, 0, 3, Batch("other", 2)), 3)
	e.expectBounds(p, 5, 5)
	e.expectStored(idempotentAppend(p, pid, 0, 5, 1), 5)
}

// testDuplicateAfterEpochBump checks that a new epoch discards the batches remembered from the previous epoch.
func testDuplicateAfterEpochBump(e *testEnv, p store.Partition, pid int64) {
	for i := range int64(7) {
		e.expectStored(idempotentAppend(p, pid, 0, i, 1), i)
	}

	e.expectStored(idempotentAppend(p, pid, 1, 0, 1), 7)
	e.expectFenced(idempotentAppend(p, pid, 0, 6, 1), 1)
	e.expectFenced(idempotentAppend(p, pid, 0, 0, 1), 1)
	e.expectDuplicate(idempotentAppend(p, pid, 1, 0, 1), 7)
	e.expectOutOfOrder(idempotentAppend(p, pid, 1, 6, 1), 1, new(int64(0)), new(int64(1)))

	for i := range int64(5) {
		e.expectStored(idempotentAppend(p, pid, 1, 1+i, 1), 8+i)
	}
	e.expectDuplicateWithoutOffsets(idempotentAppend(p, pid, 1, 0, 1))
}

// testDuplicatePayloadComparison checks that a retry must match the original's keys, values, headers and
// client-supplied timestamps. Whether a key or value was sent as text, JSON or bytes is ignored.
func testDuplicatePayloadComparison(e *testEnv, p store.Partition, pid int64) {
	full := batch.Record{
		Key:       []byte("k"),
		KeyForm:   batch.FormText,
		Value:     []byte("1"),
		ValueForm: batch.FormText,
		Headers:   []batch.Header{{Name: "h", Value: "v"}},
		Timestamp: 1_700_000_000_000,
	}
	e.expectStored(idempotentBatchAppend(p, pid, 0, 0, Records(full)), 0)

	for name, change := range map[string]func(r *batch.Record){
		"key":          func(r *batch.Record) { r.Key = []byte("l") },
		"no key":       func(r *batch.Record) { r.Key = nil },
		"value":        func(r *batch.Record) { r.Value = []byte("2") },
		"tombstone":    func(r *batch.Record) { r.Value = nil },
		"header name":  func(r *batch.Record) { r.Headers = []batch.Header{{Name: "i", Value: "v"}} },
		"header value": func(r *batch.Record) { r.Headers = []batch.Header{{Name: "h", Value: "w"}} },
		"headers":      func(r *batch.Record) { r.Headers = nil },
		"timestamp":    func(r *batch.Record) { r.Timestamp++ },
		"no timestamp": func(r *batch.Record) { r.Timestamp = batch.NoTimestamp },
		"one more of them": func(r *batch.Record) {
			r.Headers = append(r.Headers, batch.Header{Name: "h", Value: "v"})
		},
	} {
		other := full
		change(&other)
		ack, err := e.tryAppend(e.ctx, idempotentBatchAppend(p, pid, 0, 0, Records(other)))
		if store.CodeOf(err) != store.CodeSequenceReused {
			e.t.Errorf("other %s: %+v, %v; want %s", name, ack, err, store.CodeSequenceReused)
		}
	}

	otherForm := full
	otherForm.ValueForm, otherForm.KeyForm = batch.FormJSON, batch.FormBytes
	e.expectDuplicate(idempotentBatchAppend(p, pid, 0, 0, Records(otherForm)), 0)
	e.expectDuplicate(idempotentBatchAppend(p, pid, 0, 0, Records(full)), 0)
}
