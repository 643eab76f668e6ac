package storetest

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

func testAppendLimits(t *testing.T, f Factory) {
	t.Run("batch-bytes", func(t *testing.T) { testBatchSizeLimit(newTestEnv(t, f)) })
	t.Run("record-bytes", func(t *testing.T) { testRecordSizeLimit(newTestEnv(t, f)) })
	t.Run("records", func(t *testing.T) { testRecordsPerBatchLimit(newTestEnv(t, f)) })
	t.Run("idempotence-required", func(t *testing.T) { testTopicRequiresIdempotence(newTestEnv(t, f)) })
	t.Run("order-of-checks", func(t *testing.T) { testAppendValidationOrder(newTestEnv(t, f)) })
}

// expectTooLarge sends an append, and expects CodeTooLarge with the given limit and actual size.
func (e *testEnv) expectTooLarge(a store.Append, limit, actual int64) {
	e.t.Helper()
	if got := e.expectRejected(a, store.CodeTooLarge); got.Limit != limit || got.Actual != actual {
		e.t.Errorf("limit %d, actual %d; want %d, %d", got.Limit, got.Actual, limit, actual)
	}
}

// testBatchSizeLimit checks that keys, values and headers count against MaxBatchBytes, and that encoding
// overhead does not.
func testBatchSizeLimit(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.MaxBatchBytes = 100 })
	pid := e.newProducerID()
	record := batch.Record{
		Key:       []byte("12345"),
		Value:     []byte(strings.Repeat("x", 90)),
		ValueForm: batch.FormText,
		Headers:   []batch.Header{{Name: "ab", Value: "cde"}},
		Timestamp: batch.NoTimestamp,
	}
	e.expectStored(idempotentBatchAppend(p, pid, 0, 0, Records(record)), 0)

	record.Headers[0].Value = "cdef"
	e.expectTooLarge(idempotentBatchAppend(p, pid, 0, 1, Records(record)), 100, 101)
	e.expectTooLarge(plainAppend(p, strings.Repeat("y", 60), strings.Repeat("z", 41)), 100, 101)
	e.expectStored(plainAppend(p, strings.Repeat("y", 60), strings.Repeat("z", 40)), 1)

	e.expectStored(idempotentAppend(p, pid, 0, 1, 1), 3) // the rejected batch did not use up sequence 1
	e.expectBounds(p, 0, 4)
}

// testRecordSizeLimit checks that a record's size is limited only by the topic's MaxBatchBytes.
func testRecordSizeLimit(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.MaxBatchBytes = store.MaxPayloadBytes })
	e.expectTooLarge(plainAppend(p, strings.Repeat("x", store.MaxPayloadBytes+1)),
		store.MaxPayloadBytes, store.MaxPayloadBytes+1)
	e.expectStored(plainAppend(p, strings.Repeat("x", 2<<20)), 0)
}

func testRecordsPerBatchLimit(e *testEnv) {
	p := e.createTopic()
	var b batch.Builder
	for range store.MaxBatchRecords {
		b.Add(&batch.Record{Timestamp: batch.NoTimestamp})
	}
	e.expectStored(store.Append{Partition: p, Batch: b.Build()}, 0)

	b.Add(&batch.Record{Timestamp: batch.NoTimestamp})
	e.expectTooLarge(store.Append{Partition: p, Batch: b.Build()}, store.MaxBatchRecords, store.MaxBatchRecords+1)
	e.expectBounds(p, 0, store.MaxBatchRecords)
}

func testTopicRequiresIdempotence(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.RequireIdempotence = true })
	e.expectRejected(plainAppend(p, "x"), store.CodeIdempotenceRequired)
	e.expectBounds(p, 0, 0)
	e.expectStored(idempotentAppend(p, e.newProducerID(), 0, 0, 1), 0)

	_, err := e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
		t.Config.RequireIdempotence = false
		return t, nil
	})
	if err != nil {
		e.t.Fatal(err)
	}
	e.expectStored(plainAppend(p, "x"), 1)
}

// testAppendValidationOrder checks which error is returned when several apply. An engine must check, in this
// order: topic and partition, RequireIdempotence, batch size, whether the producer ID was issued, and epoch and
// sequence.
func testAppendValidationOrder(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.MaxBatchBytes, c.RequireIdempotence = 10, true })
	large := Texts("more than ten bytes")
	unissued := int64(sequence.Max)

	e.expectRejected(idempotentBatchAppend(store.Partition{Topic: "none"}, unissued, 0, 1, large),
		store.CodeUnknownTopic)
	e.expectRejected(idempotentBatchAppend(store.Partition{Topic: p.Topic, Number: 1}, unissued, 0, 1, large),
		store.CodeUnknownPartition)
	e.expectRejected(store.Append{Partition: p, Batch: large}, store.CodeIdempotenceRequired)
	e.expectRejected(idempotentBatchAppend(p, unissued, 0, 1, large), store.CodeTooLarge)
	e.expectRejected(idempotentBatchAppend(p, unissued, 0, 1, Texts("small")), store.CodeUnknownProducerID)

	pid := e.newProducerID()
	e.expectStored(idempotentBatchAppend(p, pid, 3, 0, Texts("small")), 0)
	// The size error takes precedence over the stale epoch.
	e.expectRejected(idempotentBatchAppend(p, pid, 0, 0, large), store.CodeTooLarge)
}
