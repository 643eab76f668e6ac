package bolt_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/tails"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

func TestFailedCheckpointLeavesTheTailsAsTheyWere(t *testing.T) {
	r := newFaultRig(t, withTails)
	small, large := r.createTopic("small", nil), r.createTopic("large", nil)
	r.appendAndCheckpoint(plain(small, 10), plain(large, 10))
	before := r.Tails()

	r.mustAppend(plain(small, 20))
	r.mustAppend(plain(large, flushBytes))
	r.fs.Inject(noRoomInFile(0))
	if err := r.Checkpoint(); store.CodeOf(err) != store.CodeStorageFull || r.Tails() != before {
		t.Errorf("the checkpoint gives %v and leaves %+v, want storage-full and %+v", err, r.Tails(), before)
	}

	r.fs.Inject()
	r.succeed(r.Checkpoint())
	r.restart(r.crash)
}

func TestFullDiskGetsFewerFlushes(t *testing.T) {
	r := newFaultRig(t, bolt.WithPackingCheckpoints(bolt.WithTails(bolt.Options{}, tails.Limits{FlushBytes: 1000})))
	appends := r.createPartitions("t", 16)

	for failures, want := range []int64{16, 2, 1, 0} {
		r.appendAndCheckpoint(appends...)
		for _, a := range appends {
			r.mustAppend(plain(a.Partition, 1000))
		}

		before := r.CheckpointPacks()
		if failures > 0 {
			r.fs.Inject(noRoomInFile(failures))
		}
		r.succeed(r.Checkpoint())
		if packs, left := r.CheckpointPacks()-before, r.Tails().Tails; packs != want || int64(left) != 16-want {
			t.Errorf("after %d failures, %d packs were written and %d tails are left; want %d flushes", failures, packs, left, want)
		}
		r.restart(r.crash)
	}
}

func TestObsoleteTailRowsAreSweptNearTheReserve(t *testing.T) {
	for name, c := range map[string]struct {
		reserve   int64
		wantSwept bool
	}{
		"far from it": {reserve: 8 << 20},
		"near it":     {reserve: 40 << 20, wantSwept: true},
	} {
		t.Run(name, func(t *testing.T) {
			options := withTails
			options.DiskReserve = c.reserve
			r := newRigIn(t, filepath.Join(mount64MiB(t), "data"), options)
			defer r.close()

			r.appendAndCheckpoint(r.writeTailsBehindAQuietOne(4)...)
			r.succeed(r.Ready()) // a full store would sweep in any case
			r.expectSwept(c.wantSwept)
			r.restart(r.crash)
		})
	}
}

// A nearly full store sweeps a tail in the checkpoint that flushes it. Without the flush, that would lose its records.
func TestSweepSparesTailsWhoseFlushDoesNotFit(t *testing.T) {
	options := withTails
	options.MaxBytes = 30 << 20
	r := newFaultRig(t, options)
	appends := r.writeTailsBehindAQuietOne(8)
	r.mustAppend(appends[7])

	r.fs.Inject(noRoomInFile(1))
	r.succeed(r.Checkpoint())
	if st := r.Tails(); st.Tails != 9 || st.Rows != 10 {
		t.Errorf("the tails are %+v, want all 9, in 10 rows", st)
	}
	r.restart(r.crash)
}

func TestTailsThatCannotBeFlushedRefuseAppendsButNotDeletions(t *testing.T) {
	r := newFaultRig(t, bolt.WithTails(bolt.Options{}, tails.Limits{Budget: 8 << 10, MaxFlushes: 1}))
	p, doomed := r.createTopic("t", nil), r.ledger("doomed", 20<<10, 1<<30)
	first := idempotent(p, r.newPID(), 0, 0, 1)
	r.mustAppend(first)
	doomed.add(1, 1)

	r.fs.Inject(noRoomInFile(1))
	r.succeed(r.Checkpoint())
	r.expectRefused(plain(p, 1), store.CodeStorageFull)
	r.expectDuplicate(first)

	r.succeed(r.DeleteTopic(ctx, "doomed"))
	r.waitUntil("appends are taken", func() bool {
		_, err := r.commit(plain(p, 1))
		return errors.Join(err, r.Sweep(ctx)) == nil
	})
	r.restart(r.crash)
}

func TestPurgeFailsIfItsFlushDoesNotFit(t *testing.T) {
	fs := faultfs.New(t)
	r, log := newLeaderIn(t, filepath.Join(fs.Dir, "data"), withTails)
	l := r.ledger("t", 100, 1<<30)
	l.add(1, 3)
	l.erase(1)

	checkpoints := 0
	log.hold.Store(new(func() error {
		if checkpoints++; checkpoints == 2 {
			fs.Inject(noRoomInFile(1))
		}
		return nil
	}))
	if err := r.Tidy(ctx); store.CodeOf(err) != store.CodeStorageFull {
		t.Errorf("tidying gives %v, want storage-full", err)
	}

	r.tidy()
	r.expectRowCount(row.InTails, 0)
	l.expectGone("the data directory", readDataDir(t, filepath.Join(fs.Below, "data")))
}

func TestStandbyStopsOnlyWhenItsTailsCannotShrink(t *testing.T) {
	options := bolt.WithoutRounds(bolt.WithTails(bolt.Options{DiskReserve: -1}, tails.Limits{Budget: 8 << 10}))
	r, log := newLeader(t, options)
	p := r.createTopic("t", nil)
	for _, size := range []int{8 << 10, 8 << 10, 1} {
		r.mustAppend(plain(p, size))
	}
	r.close()

	fs := faultfs.New(t)
	dir := filepath.Join(fs.Dir, "data")
	r.succeed(log.base.load(dir))
	f, err := bolt.OpenFollower(dir, options)
	r.succeed(err)
	defer f.Close()

	for i, group := range log.groups {
		size := f.Tails().MemoryBytes
		if len(group.Grown) > 0 {
			fs.Inject(noRoomInFile(1)) // the next checkpoint fits only without its flush
		}

		err := f.Follow(bolt.Place{Slot: uint64(i + 1)}, log.groups[i:i+1], nil)
		if isFarOver := size > 16<<10; isFarOver != (err != nil) {
			t.Fatalf("with tails of %d bytes, Follow gives %v; want an error only at twice the budget", size, err)
		}
		if err != nil {
			return
		}
		r.succeed(f.Checkpoint())
	}
	t.Error("the tails never grew far over their budget")
}
