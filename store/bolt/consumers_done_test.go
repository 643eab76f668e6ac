package bolt_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/storetest"
)

// scattered returns some odd offsets, each of which is a range of its own.
func scattered(n int64) offsets.Set {
	var ranges []offsets.Range
	for i := range n {
		ranges = append(ranges, offsets.Range{First: 2*i + 1, Last: 2*i + 1})
	}
	return offsets.Of(ranges...)
}

// leaseOf claims the only partition of a topic for the consumer "c".
func leaseOf(t testing.TB, s *bolt.Store, p store.Partition) store.Lease {
	t.Helper()
	leases, err := s.Claim(ctx, store.Claim{Topic: p.Topic, Consumer: "c", Member: "m", MaxPartitions: 1, TTL: time.Hour})
	if err != nil || len(leases) != 1 {
		t.Fatalf("Claim = %+v, %v; want one lease", leases, err)
	}
	return leases[0]
}

func TestBackupKeepsDone(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.mustAppend(store.Append{Partition: p, Batch: storetest.Batch("r", 10)})
	c := store.PositionCommit{
		Partition: p, Consumer: "c", NextOffset: 1, Generation: leaseOf(t, r.Store, p).Generation, Done: scattered(3),
	}
	if _, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{c}}); err != nil {
		t.Fatal(err)
	}
	if l := leaseOf(t, r.restore(r.takeBackup()).Store, p); l.NextOffset != 2 || l.Done != c.Done {
		t.Errorf("lease after the restore = %+v, want next offset 2 and done offsets %v", l, c.Done)
	}
}

func TestBackupKeepsThePast(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.mustAppend(store.Append{Partition: p, Batch: storetest.Batch("r", 10)})
	skipScattered(t, r, p, 3)
	c, err := r.restore(r.takeBackup()).Consumer(ctx, "t", "c")
	if err != nil || c.Partitions[0].Past != (store.Past{Kept: true, Handled: scattered(3)}) {
		t.Errorf("Consumer after the restore = %+v, %v; want a past with the 3 handled offsets", c, err)
	}
}

// skipScattered has the consumer "c" finish some odd offsets, and then seek past them.
func skipScattered(t *testing.T, r *rig, p store.Partition, n int64) {
	t.Helper()
	done := store.PositionCommit{Partition: p, Consumer: "c", Generation: leaseOf(t, r.Store, p).Generation, Done: scattered(n)}
	for _, c := range []store.PositionCommit{done, {Partition: p, Consumer: "c", NextOffset: 2 * n}} {
		if _, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{c}}); err != nil {
			t.Fatal(err)
		}
	}
}

// TestPastCountsAsMemoryOfConsumers checks that a seek works when the memory for consumers is full, although most of
// the ranges that it passes are forgotten.
func TestPastCountsAsMemoryOfConsumers(t *testing.T) {
	t.Parallel()
	for positions, want := range map[int]int{12: 10, 16: 400} { // a consumer counts as 9, and 400 ranges as 3
		r := newRig(t, bolt.WithPositions(bolt.Options{}, positions))
		p := r.createTopic("t", nil)
		r.mustAppend(store.Append{Partition: p, Batch: storetest.Batch("r", 1000)})
		skipScattered(t, r, p, 400)
		if c, err := r.Consumer(ctx, "t", "c"); err != nil || c.Partitions[0].Past.Handled.Len() != want {
			t.Errorf("with room for %d positions: %+v, %v; want %d ranges", positions, c, err, want)
		}
	}
}

// TestDoneCountsAsMemoryOfConsumers checks that a position can still move, and have a few ranges, when the memory for
// consumers is full.
func TestDoneCountsAsMemoryOfConsumers(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithPositions(bolt.Options{}, 12)) // a consumer of one partition counts as 9
	p := r.createTopic("t", nil)
	r.mustAppend(store.Append{Partition: p, Batch: storetest.Batch("r", 1000)})
	generation := leaseOf(t, r.Store, p).Generation

	commit := func(c store.PositionCommit, want store.Code) {
		t.Helper()
		c.Partition = p
		if _, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{c}}); store.CodeOf(err) != want {
			t.Fatalf("%.60s: %v, want %q", c, err, want)
		}
	}

	commit(store.PositionCommit{Consumer: "c", Generation: generation, Done: scattered(400)}, "")
	r.restart(r.crash)
	commit(store.PositionCommit{Consumer: "c", Generation: generation, Done: scattered(401)}, store.CodeInvalidArgument)
	commit(store.PositionCommit{Consumer: "other"}, store.CodeInvalidArgument)
	commit(store.PositionCommit{Consumer: "c", Generation: generation, NextOffset: 800}, "")
	commit(store.PositionCommit{Consumer: "other"}, "")
	commit(store.PositionCommit{Consumer: "c", Generation: generation, NextOffset: 800, Done: scattered(410)}, "")
}
