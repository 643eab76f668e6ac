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

// TestFullDiskDuringTidying lets the disk run full at each write of a tidying pass in turn. The pass says so, nothing
// is lost, and the next one finishes its work.
func TestFullDiskDuringTidying(t *testing.T) {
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
			t.Fatalf("Tidy with a full disk after %d writes = %v, want storage-full", skip, err)
		}
		if failures%3 == 0 {
			r.restart(r.crash)
		}

		r.tidy()
		l.expect(r.Store)
		l.expectGone("the data directory", readDataDir(t, r.dir))
	}
	if failures < 10 {
		t.Errorf("%d passes failed, want at least 10", failures)
	}
}

// TestSlowSeeks checks that checkpoints go on while a tidying pass looks for data, which is slow on OpenZFS.
func TestSlowSeeks(t *testing.T) {
	r := newFaultRig(t, bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(10, 10)
	l.erase(5)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Seek, Path: "data/oncelog.db", Delay: time.Hour})
	tidied := make(chan error, 1)
	go func() { tidied <- r.Tidy(ctx) }()
	r.waitUntil("tidying looks for data", func() bool { return r.fs.Struck() > 0 })
	if r.WriterIsLocked() { // a checkpoint cannot show it, because FUSE locks the file during a seek
		t.Error("the bbolt file is locked for writing during the seek, want checkpoints to go on")
	}

	r.fs.Inject()
	if err := <-tidied; err != nil {
		t.Fatal(err)
	}
	l.expectGone("the data directory", readDataDir(t, r.dir))
}
