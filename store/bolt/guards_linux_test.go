package bolt_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// TestJournalKeepsRoomForDeletions: when the journal cannot grow, appends and claims are refused before they use its last
// bytes. Otherwise nobody could write the deletion that makes room on the disk.
func TestJournalKeepsRoomForDeletions(t *testing.T) {
	r := newFaultRig(t, bolt.Options{})
	p := r.topic("t", nil)
	r.must(plain(p, 1))
	var leases []store.Lease
	claim := r.claiming(store.Claim{Member: "m"}, &leases)
	if err := claim(); err != nil {
		t.Fatal(err)
	}
	full := []faultfs.Fault{{Kind: faultfs.Write, Path: "data/oncelog.db", Errno: syscall.ENOSPC}}
	for n := range 3 {
		name := fmt.Sprint("data/journal.", n)
		info, err := os.Stat(filepath.Join(r.fs.Below, name))
		if err != nil {
			t.Fatal(err)
		}
		full = append(full, faultfs.Fault{Kind: faultfs.Write, Path: name, From: info.Size(), To: 1 << 40, Errno: syscall.ENOSPC})
	}
	r.fs.Inject(full...)
	// A refusal begins a checkpoint, which turns the journal to its next file once. So each size is refused twice.
	for size := 256 << 10; size > 0; size /= 4 {
		for refusals := 0; refusals < 2; {
			if _, err := r.commit(plain(p, size)); store.CodeOf(err) == store.CodeStorageFull {
				refusals++
			} else if err != nil {
				t.Fatal(err)
			}
		}
	}
	for claims := 0; store.CodeOf(claim()) != store.CodeStorageFull; claims++ {
		if claims == 10 {
			t.Fatal("claims are accepted in the room that is kept for deletions")
		}
	}
	if err := r.DeleteTopic(ctx, "t"); err != nil {
		t.Errorf("the deletion: %v", err)
	}
}
