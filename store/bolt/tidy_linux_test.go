package bolt_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestNoRoomDuringRound lets the disk run full at each write of a round in turn. The round says so, nothing is lost, and
// the next one finishes its work.
func TestNoRoomDuringRound(t *testing.T) {
	testrun.Long(t)
	r := newFaultRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 400<<10)
	failures := 0
	for skip := 0; ; skip += 1 + skip/6 {
		l.add(3, 100)
		l.trim(max(l.earliest, l.next-555))
		l.erase(l.next-1, l.next-250)
		r.fs.Inject(faultfs.Fault{Kind: faultfs.Write, After: skip, Errno: syscall.ENOSPC})
		err := r.Tidy(ctx)
		l.expect(r.Store)
		r.fs.Inject()
		if err == nil {
			break
		}

		if failures++; store.CodeOf(err) != store.CodeStorageFull {
			t.Fatalf("a full disk after %d writes: %v", skip, err)
		}
		if failures%3 == 0 {
			r.restart(r.crash)
		}

		r.tidy()
		l.expect(r.Store)
		l.expectGone("the data directory", onDisk(t, r.dir))
	}
	if failures < 10 {
		t.Errorf("only %d rounds have failed", failures)
	}
}

// TestSlowSeeks: checkpoints go on while a round looks for data, which is slow on OpenZFS.
func TestSlowSeeks(t *testing.T) {
	r := newFaultRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(10, 10)
	l.erase(5)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Seek, Path: "data/oncelog.db", Delay: time.Hour})
	tidied := make(chan error, 1)
	go func() { tidied <- r.Tidy(ctx) }()
	r.until("the round looks for data", func() bool { return r.fs.Struck() > 0 })
	if r.WriterIsLocked() { // a checkpoint cannot show it, because FUSE locks the file during a seek
		t.Error("checkpoints have to wait meanwhile")
	}

	r.fs.Inject()
	if err := <-tidied; err != nil {
		t.Fatal(err)
	}
	l.expectGone("the data directory", onDisk(t, r.dir))
}
