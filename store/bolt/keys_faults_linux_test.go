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

// TestPowerLossInAMerge: whichever write of a merge is the last, all keys are known, also after the next merge.
func TestPowerLossInAMerge(t *testing.T) {
	testrun.Long(t)
	fs := faultfs.New(t)
	fs.Record()
	r := rigIn(t, filepath.Join(fs.Dir, "data"), smallSlices(bolt.Options{}))
	p := r.topic("t", nil)
	r.flushes(p, 0, 8)
	begin := fs.Position()
	r.tend()
	if st := r.Slices(); st.Depth != 1 {
		t.Fatalf("nothing was merged: %+v", st)
	}

	r.crash()
	var disk faultfs.Disk
	rnd, parent := rand.New(rand.NewPCG(40, 2)), t.TempDir()
	for at, e := range fs.Events() {
		if at >= begin && syncs(&e) {
			dir := filepath.Join(parent, fmt.Sprint(at))
			if err := disk.Cut(dir, rnd); err != nil {
				t.Fatal(err)
			}
			next := rigIn(t, filepath.Join(dir, "data"), r.opts)
			next.knows(p, 0, 8*perSlice)
			next.tend()
			next.knows(p, 0, 8*perSlice)
			next.close()
			next.check()
			os.RemoveAll(dir)
		}
		disk.Apply(e)
	}
}

// TestNoRoomForAMerge: the store goes on with the old slices, and merges them when there is room.
func TestNoRoomForAMerge(t *testing.T) {
	clock := storetest.NewClock()
	r := newFaultRig(t, smallSlices(bolt.Options{Now: clock.Now}))
	p := r.topic("t", nil)
	r.flushes(p, 0, 8)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Write, Path: "data/oncelog.db", Errno: syscall.ENOSPC})
	if err := r.Sweep(ctx); err != nil {
		t.Fatal(err)
	}

	r.WaitForMerger()
	r.knows(p, 0, 8*perSlice)
	r.must(plain(p, 1))
	if st := r.Slices(); st.Count != 8 || st.Depth != 0 {
		t.Errorf("without room: %+v", st)
	}

	r.fs.Inject()
	clock.Add(time.Minute)
	r.tend()
	if st := r.Slices(); st.Depth != 1 {
		t.Errorf("with room: %+v", st)
	}
	r.knows(p, 0, 8*perSlice)
}

// TestAppendsDoNotWaitForAMerge: they are answered while the disk holds up its first write.
func TestAppendsDoNotWaitForAMerge(t *testing.T) {
	testrun.Long(t)
	r := newFaultRig(t, smallSlices(bolt.Options{}))
	p := r.topic("t", nil)
	r.flushes(p, 0, 8)
	r.fs.Inject(faultfs.Fault{Kind: faultfs.Sync, Path: "data/oncelog.db", Delay: time.Second}) // so the merge takes 16 s
	if err := r.Sweep(ctx); err != nil {
		t.Fatal(err)
	}

	for n := range 20 {
		r.numbered(p, 7*perSlice, 8*perSlice+n+1)
	}
	if st := r.Slices(); st.Depth != 0 {
		t.Errorf("the merge ended before the appends: %+v", st)
	}
	r.fs.Inject()
}
