package bolt_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestPowerLossInAMerge checks that all keys are known whichever write of a merge is the last before a power loss, and
// also after the next merge.
func TestPowerLossInAMerge(t *testing.T) {
	testrun.Long(t)
	fs := faultfs.New(t)
	fs.Record()
	r := newRigIn(t, filepath.Join(fs.Dir, "data"), smallSlices(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 8)
	begin := fs.Position()
	r.maintainKeys()
	if st := r.Slices(); st.Depth != 1 {
		t.Fatalf("slices = %+v, want depth 1 after a merge", st)
	}

	r.crash()
	var disk faultfs.Disk
	rnd, parent := rand.New(rand.NewPCG(40, 2)), t.TempDir()
	for at, e := range fs.Events() {
		if at >= begin && isSync(&e) {
			dir := filepath.Join(parent, fmt.Sprint(at))
			if err := disk.Cut(dir, rnd); err != nil {
				t.Fatal(err)
			}
			next := newRigIn(t, filepath.Join(dir, "data"), r.opts)
			next.expectKeysKnown(p, 0, 8*perSlice)
			next.maintainKeys()
			next.expectKeysKnown(p, 0, 8*perSlice)
			next.close()
			next.check()
			os.RemoveAll(dir)
		}
		disk.Apply(e)
	}
}

// TestNoRoomForAMerge checks that the store keeps using the old slices on a full disk, and merges them when there is
// space.
func TestNoRoomForAMerge(t *testing.T) {
	clock := storetest.NewClock()
	r := newFaultRig(t, smallSlices(bolt.Options{Now: clock.Now}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 8)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Write, Path: "data/oncelog.db", Errno: syscall.ENOSPC})
	if err := r.Sweep(ctx); err != nil {
		t.Fatal(err)
	}

	r.WaitForMerger()
	r.expectKeysKnown(p, 0, 8*perSlice)
	r.mustAppend(plain(p, 1))
	if st := r.Slices(); st.Count != 8 || st.Depth != 0 {
		t.Errorf("slices on a full disk = %+v, want 8 of depth 0", st)
	}

	r.fs.Inject()
	clock.Add(time.Minute)
	r.maintainKeys()
	if st := r.Slices(); st.Depth != 1 {
		t.Errorf("slices after space was freed = %+v, want depth 1", st)
	}
	r.expectKeysKnown(p, 0, 8*perSlice)
}

// TestAppendsDoNotWaitForAMerge checks that appends complete while the disk delays the first write of a merge.
func TestAppendsDoNotWaitForAMerge(t *testing.T) {
	testrun.Long(t)
	r := newFaultRig(t, smallSlices(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, 8)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Sync, Path: "data/oncelog.db", Delay: time.Second}) // so the merge takes 16 s
	if err := r.Sweep(ctx); err != nil {
		t.Fatal(err)
	}

	for n := range 20 {
		r.appendWithIdempotencyKeys(p, 7*perSlice, 8*perSlice+n+1)
	}
	if st := r.Slices(); st.Depth != 0 {
		t.Errorf("slices = %+v, want depth 0: the appends should finish before the merge", st)
	}
	r.fs.Inject()
}
