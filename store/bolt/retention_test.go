package bolt_test

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestDeletedTopicLeavesNothing checks that the data of a deleted topic does not affect recovery, and is deleted when
// its space is needed.
func TestDeletedTopicLeavesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithEnoughFree(bolt.Options{}, 1))
	p := r.createTopic("t", nil)
	r.writeHistory(p)
	if err := r.DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}

	delete(r.stored, p)
	r.restart(r.close)
	if n := r.Stats().OutOfService; n != 0 {
		t.Errorf("%d partitions are out of service, want none; log: %s", n, &r.log)
	}
	if copied := r.restore(r.takeBackup()); copied.Stats().OutOfService != 0 {
		t.Errorf("a restored store has parts out of service: %s", &copied.log)
	}

	r.close()
	r.opts = bolt.WithEnoughFree(r.opts, 1<<20)
	r.open()

	for range 5 {
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}

	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		for _, name := range []string{"batches", "history", "segments", "snapshots", "chunks", "partitions", "garbage"} {
			if k, _ := tx.Bucket([]byte(name)).Cursor().First(); k != nil {
				t.Errorf("bucket %s has row %x, want it empty", name, k)
			}
		}
		return nil
	})
	r.open()
}

// TestGarbageKeepsUp checks that old data is deleted as fast as new data arrives, even if the batches are small.
func TestGarbageKeepsUp(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const partitions, batches = 100, 200
	r := newRig(t, bolt.WithEnoughFree(bolt.Options{}, 1<<20))
	if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	for round := range int64(10) {
		for range batches {
			var u store.Unit
			for n := range partitions {
				u.Appends = append(u.Appends, plain(store.Partition{Topic: "t", Number: n}, 1))
			}
			if _, err := r.Commit(ctx, u); err != nil {
				t.Fatal(err)
			}
		}

		for n := range partitions {
			if _, err := r.Trim(ctx, store.Partition{Topic: "t", Number: n}, (round+1)*batches); err != nil {
				t.Fatal(err)
			}
		}

		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}

	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		if n := tx.Bucket([]byte("history")).Stats().KeyN; n > 3*partitions*batches {
			t.Errorf("%d history rows are left, want at most those of three rounds", n)
		}
		return nil
	})
	r.open()
}

// TestGarbageListIsBounded checks that the list of data to delete does not grow without limit while the file has room.
func TestGarbageListIsBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithEnoughFree(bolt.Options{}, 1))
	p := r.createTopic("t", func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	for range 10 {
		var all []chan error
		for range 1000 {
			all = append(all, r.startAppend(plain(p, store.MinSegmentBytes)))
		}
		for _, done := range all {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}

	if n := r.Garbage(); n > 4096 {
		t.Errorf("%d ranges await deletion, want at most 4096", n)
	}
}

// TestIdleStoreWritesNothing checks that an idle store writes nothing, apart from occasionally saving the time.
func TestIdleStoreWritesNothing(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	r := newRig(t, bolt.Options{Now: clock.Now})
	r.mustAppend(plain(r.createTopic("t", nil), 1))
	if err := errors.Join(r.Sweep(ctx), r.Checkpoint()); err != nil {
		t.Fatal(err)
	}

	before := r.Writes()
	for range 5 {
		clock.Add(time.Minute)
		if err := r.Sweep(ctx); err != nil {
			t.Fatal(err)
		}
	}

	if n := r.Writes() - before; n > 0 {
		t.Errorf("got %d writes to the bbolt file, want none", n)
	}
}
