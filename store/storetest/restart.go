package storetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

func testRestart(t *testing.T, f Factory) {
	if f.Reopen == nil {
		t.Skip("the engine cannot be restarted")
	}
	for _, kill := range []bool{false, true} {
		t.Run(map[bool]string{false: "clean", true: "kill"}[kill], func(t *testing.T) {
			t.Run("view", func(t *testing.T) { testStateSurvivesRestart(newTestEnv(t, f), kill) })
			t.Run("ids", func(t *testing.T) { testProducerIDsNotReusedAfterRestart(newTestEnv(t, f), kill) })
			t.Run("empty", func(t *testing.T) { testRestartWithEmptyLog(newTestEnv(t, f), kill) })
			t.Run("again-and-again", func(t *testing.T) { testRepeatedRestarts(newTestEnv(t, f), kill) })
		})
	}
}

// dumpEngineState formats the engine's topics, partitions, records and producers, for comparison across a
// restart. It omits counters and snapshots, which a restart may change.
func (e *testEnv) dumpEngineState() string {
	e.t.Helper()
	var out strings.Builder
	topics, err := e.Topics(e.ctx, "", 1000)
	if err != nil {
		e.t.Fatal(err)
	}
	for _, topic := range topics {
		topic.CreatedAt = topic.CreatedAt.UTC().Truncate(time.Millisecond)
		growths := topic.Growths
		topic.Growths = nil // it would be printed as an address
		fmt.Fprintf(&out, "%+v, growths %v\n", topic, growths)
		for n := range topic.Partitions {
			e.dumpPartitionState(&out, store.Partition{Topic: topic.Name, Number: n})
		}
	}

	producers, err := e.Producers(e.ctx, "", -1, 1000)
	if err != nil {
		e.t.Fatal(err)
	}
	for _, p := range producers {
		fmt.Fprintf(&out, "producer %d: epoch %d, %d partitions, last %d, expires %d\n",
			p.ID, p.Epoch, p.Partitions, p.LastTimestamp.UnixMilli(), p.ExpiresAt.UnixMilli())
	}
	return out.String()
}

func (e *testEnv) dumpPartitionState(out *strings.Builder, p store.Partition) {
	e.t.Helper()
	i := e.partitionInfo(p)
	i.OpenedMs, i.FirstArrivalSinceOpenMs = 0, 0 // these two timestamps are reset by every restart
	fmt.Fprintf(out, "%v: %+v, %d bytes, %d producers\n", p, i.Bounds, i.Bytes, i.Producers)
	for _, s := range i.Segments {
		fmt.Fprintf(out, "  segment %d to %d, %d bytes in %d batches, since %d\n",
			s.BaseOffset, s.NextOffset, s.Bytes, s.Batches, s.CreatedAt.UnixMilli())
	}

	for _, h := range e.readBatchHeaders(p, i.Earliest, 10_000) {
		fmt.Fprintf(out, "  batch %d to %d, %d bytes at %d, crc %x",
			h.BaseOffset, h.LastOffset, h.Bytes, h.AppendedAt.UnixMilli(), h.CRC)
		if h.Producer != nil {
			fmt.Fprintf(out, " by %+v", *h.Producer)
		}
		out.WriteString("\n")
	}

	values, err := readAllValues(e.ctx, e, p, i.Earliest, e.factory.Traits)
	if err != nil {
		e.t.Fatal(err)
	}
	fmt.Fprintf(out, "  values %s\n", values)

	states, err := e.PartitionProducers(e.ctx, p, -1, 1000)
	if err != nil {
		e.t.Fatal(err)
	}
	for _, s := range states {
		fmt.Fprintf(out, "  producer %d expires %d: %s\n", s.ID, s.ExpiresAt.UnixMilli(), formatProducerState(&s))
	}
}

// formatProducerState formats the parts of a producer's state that the sequence check uses: epoch, sequences,
// last offset and recent batches.
func formatProducerState(s *store.ProducerState) string {
	return fmt.Sprintf("epoch %d, sequences %d to %d, offset %d, recent %+v",
		s.Epoch, s.FirstSeq, s.LastSeq(), s.LastOffset, s.Recent)
}

// sameProducerState reports whether two producer states are equal. Times are compared in milliseconds, because
// access over HTTP may lose precision.
func sameProducerState(a, b *store.ProducerState) bool {
	return a.Partition == b.Partition && a.ID == b.ID && formatProducerState(a) == formatProducerState(b) &&
		sameTime(a.LastTimestamp, b.LastTimestamp) && sameTime(a.ExpiresAt, b.ExpiresAt)
}

// populateForRestartTest fills the engine with varied state, such as live and expired producers, snapshots,
// trimmed records and a deleted topic. Call the returned function after a restart, to check that retries are
// still detected and invalid appends are still rejected.
func (e *testEnv) populateForRestartTest() (check func()) {
	e.t.Helper()
	p := e.createNamedTopic("filled", 3, func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	q := store.Partition{Topic: "filled", Number: 2}
	quiet, busy, gone, back := e.newProducerID(), e.newProducerID(), e.newProducerID(), e.newProducerID()

	e.expectStored(idempotentAppend(p, quiet, 3, 0, 2), 0)
	e.expectStored(idempotentAppend(p, gone, 5, 0, 1), 2)
	e.expectStored(idempotentAppend(p, back, 0, 0, 1), 3)
	e.expireProducer(p, back)
	for i := range int64(30) {
		e.clock.Add(time.Second)
		e.expectStored(idempotentAppend(p, busy, 0, i, 1), 4+i)
	}

	e.takeSnapshot(p)
	e.expireProducer(p, gone)
	e.expectStored(idempotentAppend(p, back, 1, 0, 2), 34)
	e.expectStored(plainAppend(p, "plain"), 36)
	e.expectStored(idempotentAppend(q, busy, 9, 0, 3), 0)
	e.mustTrim(q, 3, 3)
	e.mustTrim(p, 7, 7)

	e.createTopic()
	_, err := e.UpdateTopic(e.ctx, "filled", func(t store.Topic) (store.Topic, error) {
		t.Partitions = 4
		t.Config.MaxProducers = 10
		return t, nil
	})
	if err != nil {
		e.t.Fatal(err)
	}

	deleted := e.createTopic()
	e.expectStored(plainAppend(deleted, "x"), 0)
	if err := e.DeleteTopic(e.ctx, deleted.Topic); err != nil {
		e.t.Fatal(err)
	}

	first := e.expectDuplicate(idempotentAppend(p, quiet, 3, 0, 2), 0)
	expiredAt := e.expectProducerExpired(idempotentAppend(p, gone, 5, 1, 1), 0, 5)

	return func() {
		e.t.Helper()
		again := e.expectDuplicate(idempotentAppend(p, quiet, 3, 0, 2), 0)
		if !sameTime(again.AppendedAt, first.AppendedAt) {
			e.t.Errorf("appended at %v, before at %v", again.AppendedAt, first.AppendedAt)
		}
		if at := e.expectProducerExpired(idempotentAppend(p, gone, 5, 1, 1), 0, 5); !sameTime(at, expiredAt) {
			e.t.Errorf("expired at %v, before at %v", at, expiredAt)
		}

		e.expectFenced(idempotentAppend(p, quiet, 2, 2, 1), 3)
		e.expectSequenceReused(idempotentBatchAppend(p, quiet, 3, 0, Batch("other", 2)), 0)
		e.expectDuplicateWithoutOffsets(idempotentAppend(p, busy, 0, 24, 1))
		for i := range int64(5) {
			e.expectDuplicate(idempotentAppend(p, busy, 0, 25+i, 1), 29+i)
		}
		e.expectFenced(idempotentAppend(p, back, 0, 1, 1), 1)
		e.expectDuplicate(idempotentAppend(p, back, 1, 0, 2), 34)
		e.expectDuplicate(idempotentAppend(q, busy, 9, 0, 3), 0)
		e.expectOutOfOrder(idempotentAppend(q, busy, 9, 4, 1), 3, new(int64(2)), new(int64(9)))

		e.expectAllPartitionCallsFail(deleted, store.CodeUnknownTopic)
		e.expectRejected(idempotentAppend(p, sequence.Max, 0, 0, 1), store.CodeUnknownProducerID)
	}
}

func testStateSurvivesRestart(e *testEnv, kill bool) {
	check := e.populateForRestartTest()
	before := e.dumpEngineState()
	kept := e.listSnapshots(store.SnapshotFilter{Topic: "filled"})

	for range 2 {
		e.restartEngine(kill)
		if after := e.dumpEngineState(); after != before {
			e.t.Fatalf("after the restart:\n%s\nbefore it:\n%s", after, before)
		}
		check()
	}

	now := e.listSnapshots(store.SnapshotFilter{Topic: "filled"})
	for _, s := range kept {
		samePosition := func(n store.Snapshot) bool { return n.Partition == s.Partition && n.Offset == s.Offset }
		if !slices.ContainsFunc(now, samePosition) {
			e.t.Errorf("snapshot %+v is gone", s)
		}
	}

	p := store.Partition{Topic: "filled"}
	e.verifySnapshots(p)
	e.expectStored(plainAppend(p, "more"), 37)

	if e.factory.Sweep != nil {
		e.applyRetention()
		e.restartEngine(kill)
		check()
		e.verifySnapshots(p)
	}
}

// testProducerIDsNotReusedAfterRestart checks that producer IDs keep increasing across restarts, and that IDs
// issued before a restart stay valid.
func testProducerIDsNotReusedAfterRestart(e *testEnv, kill bool) {
	p := e.createTopic()
	last := int64(-1)
	for i := range int64(4) {
		for range 3 {
			pid := e.newProducerID()
			if pid <= last {
				e.t.Fatalf("id %d after %d", pid, last)
			}
			last = pid
		}

		e.restartEngine(kill)
		e.expectStored(idempotentAppend(p, last, 0, 0, 1), i)
		if _, err := e.Producer(e.ctx, last); err != nil {
			e.t.Errorf("producer %d: %v", last, err)
		}
	}
}

func testRestartWithEmptyLog(e *testEnv, kill bool) {
	e.restartEngine(kill)
	p := e.createTopic()
	e.restartEngine(kill)
	e.expectBounds(p, 0, 0)

	e.expectStored(plainAppend(p, "x"), 0)
	e.rollSegment(p)
	e.mustTrim(p, 1, 1)

	e.restartEngine(kill)
	e.expectBounds(p, 1, 1)
	e.expectStored(plainAppend(p, "y"), 1)
	e.expectValues(p, 1, "y")
}

// testRepeatedRestarts checks that sequences and offsets continue across many restarts, and that batches
// retried after a restart are detected as duplicates.
func testRepeatedRestarts(e *testEnv, kill bool) {
	p := e.createTopic(func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	pid := e.newProducerID()
	var want []string
	for i := range int64(10) {
		for j := range int64(4) {
			e.expectStored(idempotentAppend(p, pid, 0, 4*i+j, 1), 4*i+j)
			want = append(want, fmt.Sprintf("0.%d-0", 4*i+j))
		}

		if i == 5 {
			e.mustTrim(p, 11, 11)
		}
		e.restartEngine(kill)
		e.expectDuplicate(idempotentAppend(p, pid, 0, 4*i+3, 1), 4*i+3)
		e.expectDuplicate(idempotentAppend(p, pid, 0, 4*i, 1), 4*i)
	}

	e.expectValues(p, 11, want[11:]...)
	e.verifySnapshots(p)
}
