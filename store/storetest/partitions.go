package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testBatchHeaders(t *testing.T, f Factory) {
	t.Run("all", func(t *testing.T) { testBatchHeaderFields(newTestEnv(t, f)) })
	t.Run("paging", func(t *testing.T) { testBatchHeaderPagination(newTestEnv(t, f)) })
	t.Run("bounds", func(t *testing.T) { testBatchHeadersAtLogBounds(newTestEnv(t, f)) })
}

// readBatchHeaders returns up to limit batch headers, starting with the batch that contains offset.
func (e *testEnv) readBatchHeaders(p store.Partition, offset int64, limit int) []store.BatchHeader {
	e.t.Helper()
	h, err := e.Headers(e.ctx, p, offset, limit)
	if err != nil || len(h) > limit {
		e.t.Fatalf("headers from %d, %d at most: %+v, %v", offset, limit, h, err)
	}
	return h
}

func testBatchHeaderFields(e *testEnv) {
	p := e.createTopic()
	pid := e.newProducerID()
	if h := e.readBatchHeaders(p, 0, 10); len(h) != 0 {
		e.t.Errorf("headers of nothing: %+v", h)
	}

	first := idempotentAppend(p, pid, 3, 0, 4)
	ack := e.expectStored(first, 0)
	e.clock.Add(time.Second)
	second := plainAppend(p, "x")
	e.expectStored(second, 4)

	h := e.readBatchHeaders(p, 0, 10)
	if len(h) != 2 {
		e.t.Fatalf("headers %+v", h)
	}

	offsetsMatch := h[0].BaseOffset == 0 && h[0].LastOffset == 3 && h[0].Count() == 4
	if !offsetsMatch || h[0].Producer == nil || *h[0].Producer != *first.Producer {
		e.t.Errorf("first header %+v", h[0])
	}
	if !sameTime(h[0].AppendedAt, ack.AppendedAt) {
		e.t.Errorf("appended at %v, want %v", h[0].AppendedAt, ack.AppendedAt)
	}
	if h[1].BaseOffset != 4 || h[1].LastOffset != 4 || h[1].Producer != nil {
		e.t.Errorf("second header %+v", h[1])
	}

	for i, a := range []store.Append{first, second} {
		if h[i].Bytes != int64(len(a.Batch.Bytes)) || h[i].CRC == 0 {
			e.t.Errorf("header %+v for %d bytes", h[i], len(a.Batch.Bytes))
		}
	}
	if i := e.partitionInfo(p); i.Bytes != h[0].Bytes+h[1].Bytes {
		e.t.Errorf("the partition has %d bytes, its batches %d and %d", i.Bytes, h[0].Bytes, h[1].Bytes)
	}
}

func testBatchHeaderPagination(e *testEnv) {
	p := e.createTopic()
	e.appendMixedSizeBatches(p) // appends batches of 1, 3, 1, 5 and 2 records
	want := []int64{0, 1, 4, 5, 10}

	for limit := 1; limit <= 6; limit++ {
		var got []int64
		for offset := int64(0); ; {
			page := e.readBatchHeaders(p, offset, limit)
			if len(page) == 0 {
				break
			}
			for _, h := range page {
				got = append(got, h.BaseOffset)
			}
			offset = page[len(page)-1].LastOffset + 1
		}
		if !equalInt64Slices(got, want) {
			e.t.Errorf("by pages of %d: %v, want %v", limit, got, want)
		}
	}

	for offset, base := range []int64{0, 1, 1, 1, 4, 5, 5, 5, 5, 5, 10, 10} {
		if h := e.readBatchHeaders(p, int64(offset), 1); len(h) != 1 || h[0].BaseOffset != base {
			e.t.Errorf("at %d: %+v, want the batch at %d", offset, h, base)
		}
	}
}

func testBatchHeadersAtLogBounds(e *testEnv) {
	p := e.createTopic()
	e.appendMixedSizeBatches(p)
	e.mustTrim(p, 6, 6)

	_, err := e.Headers(e.ctx, p, 5, 1)
	e.expectErrorCode("headers below the earliest offset", err, store.CodeRecordsTrimmed)
	_, err = e.Headers(e.ctx, p, 13, 1)
	e.expectErrorCode("headers above the end", err, store.CodeOffsetOutOfRange)

	if h := e.readBatchHeaders(p, 12, 10); len(h) != 0 {
		e.t.Errorf("headers at the end: %+v", h)
	}
	if h := e.readBatchHeaders(p, 6, 10); len(h) != 2 || h[0].BaseOffset != 5 {
		e.t.Errorf("headers from the middle of a batch: %+v", h)
	}
}

func testTrim(t *testing.T, f Factory) {
	e := newTestEnv(t, f)
	p := e.createTopic()
	values := e.appendMixedSizeBatches(p)

	e.mustTrim(p, 0, 0)
	e.mustTrim(p, 2, 2)
	e.expectBounds(p, 2, 12)
	e.mustTrim(p, 1, 2)
	e.mustTrim(p, 2, 2)

	_, err := e.Trim(e.ctx, p, 13)
	se := e.expectErrorCode("trim above the end", err, store.CodeOffsetOutOfRange)
	if se.Bounds == nil || se.Bounds.HighWatermark != 12 {
		t.Errorf("bounds %+v", se.Bounds)
	}
	e.expectValues(p, 2, values[2:]...)

	e.rollSegment(p)
	e.mustTrim(p, 11, 11)
	e.expectValues(p, 11, values[11:]...)

	e.mustTrim(p, 12, 12)
	e.expectBounds(p, 12, 12)

	e.expectStored(plainAppend(p, "more"), 12)
	e.expectValues(p, 12, "more")
	e.mustTrim(p, 13, 13)
	e.mustTrim(p, 13, 13)
	e.expectValues(p, 13)
}

func testSegments(t *testing.T, f Factory) {
	t.Run("by-hand", func(t *testing.T) { testManualSegmentRoll(newTestEnv(t, f)) })
	t.Run("by-size", func(t *testing.T) { testSegmentRollBySize(newTestEnv(t, f)) })
	t.Run("trim", func(t *testing.T) { testTrimDeletesSegments(newTestEnv(t, f)) })
	if !f.Traits.RealTime {
		t.Run("by-age", func(t *testing.T) { testSegmentRollByAge(newTestEnv(t, f)) })
	}
}

// expectSegments checks that the partition's segments start at baseOffsets, are contiguous, and add up to the
// partition's size.
func (e *testEnv) expectSegments(p store.Partition, baseOffsets ...int64) store.PartitionInfo {
	e.t.Helper()
	i := e.partitionInfo(p)
	var got []int64
	var bytes int64
	next := baseOffsets[0]
	for _, s := range i.Segments {
		if s.BaseOffset != next || s.NextOffset < s.BaseOffset || (s.Batches == 0) != (s.Bytes == 0) {
			e.t.Fatalf("segments %+v", i.Segments)
		}
		next = s.NextOffset
		bytes += s.Bytes
		got = append(got, s.BaseOffset)
	}

	if !equalInt64Slices(got, baseOffsets) || next != i.HighWatermark || bytes != i.Bytes {
		e.t.Fatalf("segments %+v of %d bytes up to %d; want them to begin at %v",
			i.Segments, i.Bytes, i.HighWatermark, baseOffsets)
	}
	return i
}

func testManualSegmentRoll(e *testEnv) {
	e.skipUnlessSupported("roll", "snapshots")
	p := e.createTopic()
	if i := e.rollSegment(p); len(i.Segments) != 1 {
		e.t.Errorf("an empty segment was closed: %+v", i.Segments)
	}

	values := e.appendMixedSizeBatches(p)
	i := e.expectSegments(p, 0)
	if i.Segments[0].Batches != 5 || i.Producers != 1 || i.Partition != p {
		e.t.Errorf("partition %+v", i)
	}

	if i := e.rollSegment(p); len(i.Segments) != 2 || i.Segments[1].Batches != 0 || i.Segments[1].BaseOffset != 12 {
		e.t.Errorf("after a roll: %+v", i.Segments)
	}
	e.rollSegment(p)
	e.expectSegments(p, 0, 12)

	e.expectStored(plainAppend(p, "more"), 12)
	e.expectSegments(p, 0, 12)
	e.rollSegment(p)
	e.expectSegments(p, 0, 12, 13)
	e.expectValues(p, 0, append(values, "more")...)

	all, err := e.Snapshots(e.ctx, store.SnapshotFilter{Topic: p.Topic})
	oneForEachRoll := len(all) == 2 && all[0].Offset == 12 && all[1].Offset == 13
	if err != nil || !oneForEachRoll || all[0].Reason != store.SnapshotRoll {
		e.t.Errorf("snapshots of the rolls: %+v, %v", all, err)
	}
}

// testSegmentRollBySize checks that a batch that would take the active segment over SegmentBytes starts a new
// segment.
func testSegmentRollBySize(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	pid := e.newProducerID()
	for i := range int64(40) {
		e.expectStored(idempotentAppend(p, pid, 0, 2*i, 2), 2*i)
	}
	e.expectStored(plainAppend(p, string(make([]byte, 3000))), 80) // this batch alone exceeds SegmentBytes
	e.expectStored(plainAppend(p, "x"), 81)

	i := e.partitionInfo(p)
	if n := len(i.Segments); n < 4 || i.Segments[n-1].BaseOffset != 81 || i.Segments[n-2].BaseOffset != 80 {
		e.t.Errorf("segments %+v", i.Segments)
	}
	for _, s := range i.Segments {
		if s.Bytes > store.MinSegmentBytes && s.Batches > 1 {
			e.t.Errorf("segment %+v is too large", s)
		}
	}

	if got, err := readAllValues(e.ctx, e, p, 0, e.factory.Traits); err != nil || len(got) != 82 {
		e.t.Errorf("%d records, %v", len(got), err)
	}
	e.verifySnapshots(p)
}

func testTrimDeletesSegments(e *testEnv) {
	p := e.createTopic()
	for i := range int64(4) {
		e.expectStored(plainAppend(p, "a", "b", "c"), 3*i)
		e.rollSegment(p)
	}

	e.mustTrim(p, 2, 2)
	e.expectSegments(p, 0, 3, 6, 9, 12)
	e.mustTrim(p, 3, 3)
	e.expectSegments(p, 3, 6, 9, 12)
	e.mustTrim(p, 10, 10)
	e.expectSegments(p, 9, 12)
	e.mustTrim(p, 12, 12)
	e.expectSegments(p, 12)

	e.expectStored(plainAppend(p, "d"), 12)
	e.mustTrim(p, 13, 13)
	if i := e.partitionInfo(p); i.Bytes != 0 {
		e.t.Errorf("%d bytes are left of nothing", i.Bytes)
	}
}

func testSegmentRollByAge(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.SegmentMs = 10 * msPerSecond })
	e.expectStored(plainAppend(p, "a"), 0)
	e.clock.Add(10*time.Second - time.Millisecond)
	e.expectStored(plainAppend(p, "b"), 1)
	e.expectSegments(p, 0)

	e.clock.Add(time.Millisecond)
	e.expectStored(plainAppend(p, "c"), 2)
	e.expectSegments(p, 0, 2)
	e.expectValues(p, 0, "a", "b", "c")
}

func testRetention(t *testing.T, f Factory) {
	t.Run("zero", func(t *testing.T) { testRetentionOfZeroIsRefused(newTestEnv(t, f)) })
	if f.Sweep == nil {
		t.Skip("the engine cannot be made to apply retention")
	}
	t.Run("bytes", func(t *testing.T) { testRetentionBySize(newTestEnv(t, f)) })
	t.Run("keeps-state", func(t *testing.T) { testRetentionKeepsProducerState(newTestEnv(t, f)) })
	if !f.Traits.RealTime {
		t.Run("age", func(t *testing.T) { testRetentionByAge(newTestEnv(t, f)) })
		t.Run("bytes-with-default-segments", func(t *testing.T) { testSizeLimitWithDefaultSegments(newTestEnv(t, f)) })
		t.Run("age-with-default-segments", func(t *testing.T) { testAgeLimitWithDefaultSegments(newTestEnv(t, f)) })
	}
}

// testRetentionBySize checks that retention deletes the oldest segments, but only while the remaining segments
// still hold at least RetentionBytes.
func testRetentionBySize(e *testEnv) {
	p := e.createTopic()
	for i := range int64(5) {
		e.expectStored(plainAppend(p, "value"), i)
		e.rollSegment(p)
	}

	size := e.partitionInfo(p).Segments[0].Bytes
	keep := func(bytes int64) {
		e.t.Helper()
		_, err := e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
			t.Config.RetentionBytes = bytes
			return t, nil
		})
		if err != nil {
			e.t.Fatal(err)
		}
		e.applyRetention()
	}

	keep(store.Keep)
	e.expectBounds(p, 0, 5)
	keep(5 * size)
	e.expectBounds(p, 0, 5)

	keep(3*size - 1)
	e.expectBounds(p, 2, 5)
	e.expectValues(p, 2, "value", "value", "value")
	keep(3 * size)
	e.expectBounds(p, 2, 5)

	keep(2 * size)
	e.expectBounds(p, 3, 5)
	keep(1)
	e.expectBounds(p, 4, 5)

	e.expectStored(plainAppend(p, "new"), 5)
	e.expectValues(p, 4, "value", "new")
}

func testRetentionByAge(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.RetentionMs = 10 * msPerSecond })
	for i := range int64(3) {
		e.expectStored(plainAppend(p, "old"), i)
		e.rollSegment(p)
		e.clock.Add(5 * time.Second)
	}
	e.expectStored(plainAppend(p, "new"), 3) // the four records are now 15 s, 10 s, 5 s and 0 s old

	e.applyRetention()
	e.expectBounds(p, 1, 4)

	e.clock.Add(time.Millisecond)
	e.applyRetention()
	e.expectBounds(p, 2, 4)

	e.clock.Add(time.Hour)
	e.applyRetention()
	e.expectBounds(p, 4, 4)

	e.expectStored(plainAppend(p, "newer"), 4)
	e.applyRetention()
	e.expectValues(p, 4, "newer")
}

// testRetentionKeepsProducerState checks that a producer's state is kept after retention has deleted its records.
func testRetentionKeepsProducerState(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.RetentionBytes = 1 })
	pid := e.newProducerID()
	for i := range int64(6) {
		e.expectStored(idempotentAppend(p, pid, 0, i, 1), i)
		e.rollSegment(p)
	}

	e.applyRetention()
	e.expectBounds(p, 5, 6)
	e.expectDuplicateWithoutOffsets(idempotentAppend(p, pid, 0, 0, 1))
	e.expectDuplicate(idempotentAppend(p, pid, 0, 1, 1), 1)
	e.expectStored(idempotentAppend(p, pid, 0, 6, 1), 6)
	e.verifySnapshots(p)
}
