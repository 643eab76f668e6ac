package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testSnapshots(t *testing.T, f Factory) {
	t.Run("take", func(t *testing.T) { testTakeSnapshot(newTestEnv(t, f)) })
	t.Run("filter", func(t *testing.T) { testSnapshotFilter(newTestEnv(t, f)) })
	t.Run("detail", func(t *testing.T) { testSnapshotProducerStates(newTestEnv(t, f)) })
	t.Run("delete", func(t *testing.T) { testDeleteSnapshot(newTestEnv(t, f)) })
	t.Run("verify", func(t *testing.T) { testSnapshotsMatchLog(newTestEnv(t, f)) })
	t.Run("expiry-at-the-cut", func(t *testing.T) { testSnapshotValidAfterExpiryAndTrim(newTestEnv(t, f)) })
}

// takeSnapshot takes a snapshot of one partition's producer state. It skips the test if the engine does not
// support snapshots.
func (e *testEnv) takeSnapshot(p store.Partition) store.Snapshot {
	e.t.Helper()
	e.skipUnlessSupported("snapshots")
	got, err := e.TakeSnapshots(e.ctx, store.SnapshotFilter{Topic: p.Topic, Partition: &p.Number})
	if err != nil || len(got) != 1 {
		e.t.Fatalf("take a snapshot of %v: %+v, %v", p, got, err)
	}
	return got[0]
}

func (e *testEnv) listSnapshots(f store.SnapshotFilter) []store.Snapshot {
	e.t.Helper()
	e.skipUnlessSupported("snapshots")
	got, err := e.Snapshots(e.ctx, f)
	if err != nil {
		e.t.Fatalf("snapshots %+v: %v", f, err)
	}
	return got
}

// verifySnapshots checks each of a partition's producer snapshots against the log. It does nothing if the
// engine does not support snapshots.
func (e *testEnv) verifySnapshots(p store.Partition) {
	e.t.Helper()
	if !e.hasCapability("snapshots") {
		return
	}

	for _, s := range e.listSnapshots(store.SnapshotFilter{Topic: p.Topic, Partition: &p.Number}) {
		diff, err := e.VerifySnapshot(e.ctx, p, s.Offset)
		if err != nil || len(diff.Differences) != 0 {
			e.t.Errorf("snapshot at %d (%s): %v, %v", s.Offset, s.Reason, diff.Differences, err)
		}
	}
}

func sameSnapshot(a, b store.Snapshot) bool {
	equal := sameTime(a.CreatedAt, b.CreatedAt)
	a.CreatedAt = b.CreatedAt
	return equal && a == b
}

func testTakeSnapshot(e *testEnv) {
	p := e.createTopic()
	pid, other := e.newProducerID(), e.newProducerID()
	e.expectStored(idempotentAppend(p, pid, 0, 0, 3), 0)
	e.expectStored(idempotentAppend(p, other, 0, 0, 1), 3)

	first := e.takeSnapshot(p)
	atEndOfLog := first.Partition == p && first.Offset == 4
	hasBothProducers := first.Producers == 2 && first.Bytes > 0
	if !atEndOfLog || first.Reason != store.SnapshotRequest || !hasBothProducers {
		e.t.Errorf("snapshot %+v", first)
	}
	if !e.factory.Traits.RealTime && !sameTime(first.CreatedAt, e.clock.Now()) {
		e.t.Errorf("created at %v, want %v", first.CreatedAt, e.clock.Now())
	}

	e.clock.Add(time.Second)
	e.expireProducer(p, other)
	second := e.takeSnapshot(p) // replaces the first snapshot, which has the same offset
	if second.Offset != 4 || second.Producers != 1 {
		e.t.Errorf("snapshot %+v", second)
	}

	e.expectStored(idempotentAppend(p, pid, 0, 3, 1), 4)
	third := e.takeSnapshot(p)
	all := e.listSnapshots(store.SnapshotFilter{})
	if len(all) != 2 || !sameSnapshot(all[0], second) || !sameSnapshot(all[1], third) {
		e.t.Errorf("snapshots %+v, want %+v and %+v", all, second, third)
	}
	e.verifySnapshots(p)
}

func testSnapshotFilter(e *testEnv) {
	e.skipUnlessSupported("snapshots")
	e.createNamedTopic("b", 2)
	e.createNamedTopic("a", 1)
	order := []store.Partition{{Topic: "a"}, {Topic: "b"}, {Topic: "b", Number: 1}}
	for _, p := range order {
		e.expectStored(plainAppend(p, "x"), 0)
	}

	taken, err := e.TakeSnapshots(e.ctx, store.SnapshotFilter{})
	if err != nil || len(taken) != 3 {
		e.t.Fatalf("take: %+v, %v", taken, err)
	}
	e.expectStored(plainAppend(order[1], "y"), 1)
	if got, err := e.TakeSnapshots(e.ctx, store.SnapshotFilter{Topic: "b"}); err != nil || len(got) != 2 {
		e.t.Errorf("take of b: %+v, %v", got, err)
	}

	expect := func(f store.SnapshotFilter, want ...store.Partition) {
		e.t.Helper()
		var got []store.Partition
		for _, s := range e.listSnapshots(f) {
			got = append(got, s.Partition)
		}
		if len(got) != len(want) {
			e.t.Fatalf("snapshots %+v: %v, want %v", f, got, want)
		}
		for i := range got {
			if got[i] != want[i] {
				e.t.Fatalf("snapshots %+v: %v, want %v", f, got, want)
			}
		}
	}

	expect(store.SnapshotFilter{}, order[0], order[1], order[1], order[2])
	expect(store.SnapshotFilter{Topic: "a"}, order[0])
	expect(store.SnapshotFilter{Topic: "b"}, order[1], order[1], order[2])
	expect(store.SnapshotFilter{Topic: "b", Partition: new(0)}, order[1], order[1])

	_, err = e.Snapshots(e.ctx, store.SnapshotFilter{Topic: "c"})
	e.expectErrorCode("snapshots of no topic", err, store.CodeUnknownTopic)
	_, err = e.TakeSnapshots(e.ctx, store.SnapshotFilter{Topic: "a", Partition: new(1)})
	e.expectErrorCode("snapshot of no partition", err, store.CodeUnknownPartition)
}

// testSnapshotProducerStates checks that a snapshot lists the producer states as of when it was taken, in ID
// order and without expired producers.
func testSnapshotProducerStates(e *testEnv) {
	p := e.createTopic()
	a, b, c := e.newProducerID(), e.newProducerID(), e.newProducerID()
	for i, pid := range []int64{c, a, b} {
		e.expectStored(idempotentAppend(p, pid, int64(i), 0, 1), int64(i))
	}
	e.expireProducer(p, b)

	wantA, wantC := e.producerState(p, a), e.producerState(p, c)
	s := e.takeSnapshot(p)
	e.expectStored(idempotentAppend(p, a, 1, 1, 1), 3)
	e.expireProducer(p, c)

	got, states, err := e.Snapshot(e.ctx, p, 3, -1, 10)
	if err != nil || !sameSnapshot(got, s) {
		e.t.Fatalf("snapshot: %+v, %v; want %+v", got, err, s)
	}
	idsMatch := len(states) == 2 && states[0].ID == a && states[1].ID == c
	if !idsMatch ||
		formatProducerState(&states[0]) != formatProducerState(&wantA) ||
		formatProducerState(&states[1]) != formatProducerState(&wantC) {
		e.t.Errorf("producers %+v, want %+v and %+v", states, wantA, wantC)
	}

	for after, want := range map[int64]int64{-1: a, a: c} {
		if _, states, err := e.Snapshot(e.ctx, p, 3, after, 1); err != nil || len(states) != 1 || states[0].ID != want {
			e.t.Errorf("one producer after %d: %+v, %v; want %d", after, states, err, want)
		}
	}
	if _, states, err := e.Snapshot(e.ctx, p, 3, c, 1); err != nil || len(states) != 0 {
		e.t.Errorf("behind the last producer: %+v, %v", states, err)
	}

	_, _, err = e.Snapshot(e.ctx, p, 2, -1, 10)
	e.expectErrorCode("no snapshot", err, store.CodeUnknownSnapshot)
	e.verifySnapshots(p)
}

func testDeleteSnapshot(e *testEnv) {
	p := e.createTopic()
	pid := e.newProducerID()
	e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 0)
	e.takeSnapshot(p)
	e.expectStored(idempotentAppend(p, pid, 0, 1, 1), 1)
	e.takeSnapshot(p)

	if err := e.DeleteSnapshot(e.ctx, p, 1); err != nil {
		e.t.Fatal(err)
	}
	e.expectErrorCode("delete again", e.DeleteSnapshot(e.ctx, p, 1), store.CodeUnknownSnapshot)
	_, _, err := e.Snapshot(e.ctx, p, 1, -1, 10)
	e.expectErrorCode("a deleted snapshot", err, store.CodeUnknownSnapshot)
	_, err = e.VerifySnapshot(e.ctx, p, 1)
	e.expectErrorCode("verify a deleted snapshot", err, store.CodeUnknownSnapshot)

	if all := e.listSnapshots(store.SnapshotFilter{}); len(all) != 1 || all[0].Offset != 2 {
		e.t.Errorf("snapshots %+v", all)
	}
	e.expectDuplicate(idempotentAppend(p, pid, 0, 0, 1), 0)
}

// testSnapshotsMatchLog checks that each snapshot equals the producer state rebuilt from the log, after
// appends, trims and producer expiries, and after older snapshots are deleted.
func testSnapshotsMatchLog(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	var pids []int64
	next := map[int64]int64{}
	epochs := map[int64]int64{}
	for range 5 {
		pids = append(pids, e.newProducerID())
	}

	offset := int64(0)
	for i := range 60 {
		pid := pids[(i*i)%len(pids)]
		n := 1 + i%3
		e.expectStored(idempotentAppend(p, pid, epochs[pid], next[pid], n), offset)
		offset += int64(n)
		next[pid] += int64(n)

		switch i % 15 {
		case 4:
			e.takeSnapshot(p)
		case 8:
			e.expireProducer(p, pid)
			epochs[pid]++
			next[pid] = 0
		case 12:
			e.mustTrim(p, offset-int64(i%7), offset-int64(i%7))
			if e.factory.Sweep != nil {
				e.applyRetention()
			}
		}
		if i%10 == 9 {
			e.verifySnapshots(p)
		}
	}

	all := e.listSnapshots(store.SnapshotFilter{Topic: p.Topic})
	if len(all) < 2 {
		e.t.Fatalf("snapshots %+v", all)
	}
	for _, s := range all[:len(all)-1] {
		if err := e.DeleteSnapshot(e.ctx, p, s.Offset); err != nil {
			e.t.Fatal(err)
		}
	}
	e.verifySnapshots(p)

	e.takeSnapshot(p)
	e.verifySnapshots(p)
}

// testSnapshotValidAfterExpiryAndTrim takes a snapshot, expires a producer, and then trims the log up to the
// snapshot's offset. The snapshot must still verify against the remaining log.
func testSnapshotValidAfterExpiryAndTrim(e *testEnv) {
	p := e.createTopic()
	gone, quiet := e.newProducerID(), e.newProducerID()
	e.expectStored(idempotentAppend(p, gone, 0, 0, 1), 0)
	e.expectStored(idempotentAppend(p, quiet, 0, 0, 1), 1)

	e.rollSegment(p)
	e.expireProducer(p, gone)
	e.mustTrim(p, 2, 2)
	if e.factory.Sweep != nil {
		e.applyRetention()
	}

	all := e.listSnapshots(store.SnapshotFilter{Topic: p.Topic})
	if len(all) != 1 || all[0].Offset != 2 || all[0].Producers != 2 {
		e.t.Errorf("snapshots %+v", all)
	}
	e.verifySnapshots(p)
	if e.factory.Reopen != nil {
		e.restartEngine(true)
		e.verifySnapshots(p)
	}

	e.expectProducerExpired(idempotentAppend(p, gone, 0, 1, 1), 0, 0)
	e.expectDuplicate(idempotentAppend(p, quiet, 0, 0, 1), 1)
}
