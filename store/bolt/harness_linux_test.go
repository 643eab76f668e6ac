package bolt_test

import (
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// faultRig is a rig on a disk with faults.
type faultRig struct {
	*rig
	fs *faultfs.FS
}

func newFaultRig(t *testing.T, o bolt.Options) *faultRig {
	t.Helper()
	fs := faultfs.New(t)
	r := &faultRig{rig: newRigIn(t, filepath.Join(fs.Dir, "data"), o), fs: fs}
	t.Cleanup(func() {
		fs.Inject()
		_ = r.Close() // it may have failed
		r.check()
	})
	return r
}

// closeFailed closes an engine that has failed, and repairs the disk.
func (r *faultRig) closeFailed() {
	r.t.Helper()
	if err := r.Close(); store.CodeOf(err) != store.CodeStorageFailed {
		r.t.Errorf("Close = %v, want storage-failed", err)
	}
	r.fs.Inject()
}
