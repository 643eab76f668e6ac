package bolt_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// A checkpoint that finds the disk full deletes obsolete rows to make space, although a backup has yet to copy them. That
// backup must fail, because it would lack records.
func TestBackupGivesWayToADeletionInAFullStore(t *testing.T) {
	r := newFaultRig(t, bolt.WithBackupReads(bolt.Options{}, 16<<10))
	l := r.ledger("t", 1000, 1<<30)
	l.add(20, 10)

	_, err := r.backupInSteps(func() {
		if l.earliest > 0 {
			return
		}
		l.trim(l.next)
		r.succeed(r.Checkpoint())

		l.add(1, 1)
		r.fs.Inject(faultfs.Fault{Kind: faultfs.Write, Path: "data/oncelog.db", Times: 1, Errno: syscall.ENOSPC})
		r.succeed(r.Checkpoint())
		if r.fs.Struck() == 0 {
			t.Error("no write of the checkpoint failed, want one failure")
		}
	})

	if store.CodeOf(err) != store.CodeStorageFull || !strings.Contains(err.Error(), "appends need the space") {
		t.Fatalf("the backup ended with %v, want storage-full because appends need the space", err)
	}
	l.expect(r.restore(r.takeBackup()).Store)
}
