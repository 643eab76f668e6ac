package bolt_test

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"runtime"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var manyProducers = flag.Int("producers", 10_000, "producers of TestManyProducers")

// TestManyProducers checks that snapshots of a partition with many producers are written in the background while
// appends go on. They agree with the log, can be read page by page, and keep recovery short. A kill during a snapshot
// does no harm.
func TestManyProducers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.MaxProducers = 1 << 30 })
	pids := make([]int64, *manyProducers)
	for i := range pids {
		pids[i] = r.newPID()
	}

	start := time.Now()
	took := func(what string) {
		t.Logf("%s: %v", what, time.Since(start).Round(time.Millisecond))
		start = time.Now()
	}

	r.appendFromEach(p, pids, 0)
	took("one batch of each producer")

	var taken []store.Snapshot
	var work errgroup.Group
	work.Go(func() (err error) {
		taken, err = r.TakeSnapshots(ctx, store.SnapshotFilter{})
		return err
	})
	r.appendFromEach(p, pids[:len(pids)/4], 1)
	if err := work.Wait(); err != nil || len(taken) != 1 || taken[0].Producers != len(pids) {
		t.Fatalf("TakeSnapshots = %+v, %v; want one snapshot of %d producers", taken, err, len(pids))
	}
	took("a snapshot, and a quarter as many batches")
	r.verifySnapshots(p)
	took("verify")

	after, seen := int64(-1), 0
	for {
		sn, page, err := r.Snapshot(ctx, p, taken[0].Offset, after, 1000)
		if err != nil || sn.Producers != len(pids) {
			t.Fatalf("Snapshot = %+v, %v; want %d producers", sn, err, len(pids))
		}

		for _, st := range page {
			if st.ID != pids[seen] {
				t.Fatalf("producer %d of the snapshot is %d, want %d", seen, st.ID, pids[seen])
			}
			seen++
		}
		if len(page) == 0 {
			break
		}
		after = page[len(page)-1].ID
	}
	if seen != len(pids) {
		t.Errorf("the snapshot shows %d producers, want %d", seen, len(pids))
	}
	took("all pages")

	r.appendFromEach(p, pids[len(pids)/4:len(pids)/2], 1)
	if _, err := r.Roll(ctx, p); err != nil { // which takes another snapshot
		t.Fatal(err)
	}
	r.crash()
	took("a kill")

	left := binary.BigEndian.AppendUint64(make([]byte, 8), uint64(len(pids)+len(pids)/2))
	left = binary.BigEndian.AppendUint64(left, uint64(pids[0]))
	r.editFile(func(tx *bbolt.Tx) error { // as if the kill had cut it short
		return tx.Bucket([]byte("chunks")).Put(left, sealed(string(left), []byte{}))
	})
	r.open()
	took("start")

	r.appendFromEach(p, pids[len(pids)/2:], 1)
	r.appendFromEach(p, pids, 2)
	// A snapshot is due, because recovery would have to replay too much.
	if err := errors.Join(r.Sweep(ctx), r.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	took("two batches of each, and a snapshot of them")

	r.restart(r.crash)
	r.verifySnapshots(p)
	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		if len(tx.Bucket([]byte("chunks")).Get(left)) < 100 {
			t.Error("the snapshot that was cut short has not been written again")
		}
		return nil
	})

	r.open()
	for _, i := range []int{0, len(pids) / 2, len(pids) - 1} {
		st, err := r.PartitionProducer(ctx, p, pids[i])
		if err != nil || st.NextSeq != 3 {
			t.Errorf("producer %d = %+v, %v; want next sequence 3", pids[i], st, err)
		}
	}
}

// TestRollsWithManyProducers checks that a roll takes a snapshot of many producers only if enough has happened since
// the last one.
func TestRollsWithManyProducers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.MaxProducers = 1 << 30 })

	pids := make([]int64, 100_000)
	for i := range pids {
		pids[i] = r.newPID()
	}

	r.appendFromEach(p, pids, 0)
	for i, want := range []int{1, 1, 1, 2} {
		if _, err := r.Roll(ctx, p); err != nil {
			t.Fatal(err)
		}
		if list, err := r.Snapshots(ctx, store.SnapshotFilter{}); err != nil || len(list) != want {
			t.Errorf("roll %d: %+v, %v; want %d", i, list, err, want)
		}
		r.appendFromEach(p, pids[:4000], int64(i+1))
	}

	r.restart(r.crash)
	r.appendFromEach(p, pids[4000:5000], 1)
}

// TestOneVerificationAtATime checks that verifications do not overlap. Each takes as much memory as its partition, so
// many at once would exhaust the server's memory.
func TestOneVerificationAtATime(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.appendFromEach(p, []int64{r.newPID()}, 0)
	taken, err := r.TakeSnapshots(ctx, store.SnapshotFilter{})
	if err != nil {
		t.Fatal(err)
	}

	release := r.BlockVerify()
	waiting, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := r.VerifySnapshot(waiting, p, taken[0].Offset); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("VerifySnapshot during another verification = %v, want it to wait until its deadline", err)
	}

	release()
	r.verifySnapshots(p)
}

// TestQueuedSnapshotHoldsNoTransaction checks that while a request for a snapshot waits for the committer, no read
// transaction is open. The committer may be waiting for a checkpoint, which may be waiting for all readers.
func TestQueuedSnapshotHoldsNoTransaction(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.MaxProducers = 1 << 30 })

	pids := make([]int64, 2100)
	for i := range pids {
		pids[i] = r.newPID()
	}

	r.appendFromEach(p, pids, 0)
	release := r.Block()
	done := make(chan error, 1)
	go func() {
		_, err := r.TakeSnapshots(ctx, store.SnapshotFilter{})
		done <- err
	}()

	for {
		for r.Queued() == 0 && len(done) == 0 {
			runtime.Gosched()
		}
		if n := r.OpenTx(); n > 0 {
			t.Errorf("%d read transactions are open, want none", n)
		}

		next := make(chan func())
		go func() { next <- r.Block() }()
		for r.Queued() < 2 && len(done) == 0 {
			runtime.Gosched()
		}

		release()
		release = <-next
		if len(done) > 0 {
			break
		}
	}

	release()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestUnlistedSnapshot checks that a large snapshot can be removed from the list right after it was taken. After a
// kill, the producers are still known.
func TestUnlistedSnapshot(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.MaxProducers = 1 << 30 })

	pids := make([]int64, 2100)
	for i := range pids {
		pids[i] = r.newPID()
	}

	r.appendFromEach(p, pids, 0)
	if _, err := r.Roll(ctx, p); err != nil {
		t.Fatal(err)
	}
	if err := r.Sweep(ctx); err != nil { // which writes the snapshot
		t.Fatal(err)
	}

	list, err := r.Snapshots(ctx, store.SnapshotFilter{})
	if err != nil || len(list) != 1 {
		t.Fatalf("Snapshots = %+v, %v; want one", list, err)
	}
	if err := r.DeleteSnapshot(ctx, p, list[0].Offset); err != nil {
		t.Fatal(err)
	}

	r.restart(r.crash)
	r.appendFromEach(p, pids[:1], 1)
	if _, err := r.TakeSnapshots(ctx, store.SnapshotFilter{}); err != nil {
		t.Fatal(err)
	}

	r.restart(r.crash)
	if list, err := r.Snapshots(ctx, store.SnapshotFilter{}); err != nil || len(list) != 1 {
		t.Errorf("Snapshots = %+v, %v; want only the one that was requested", list, err)
	}
	r.appendFromEach(p, pids[1:], 1)
}
