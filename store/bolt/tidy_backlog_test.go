package bolt_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt"
)

// TestBackupDuringTidying begins a backup while a tidying pass waits to punch pages, so that the backup is still purging
// when that pass ends. The erasures before and after it must all leave the disk.
func TestBackupDuringTidying(t *testing.T) {
	t.Parallel()
	// moment is the time allowed for a step that cannot be observed. If it is too short, the test only misses its case.
	const moment = 50 * time.Millisecond
	r, log := newLeader(t, bolt.Options{})
	l := r.ledger("t", 100, 64<<20)
	l.add(4, 10)
	l.erase(1)

	tidied, purged, goOn := make(chan error, 1), make(chan error, 1), make(chan struct{})
	err := r.View(func(*bbolt.Tx) error { // the pass cannot punch while this is open
		go func() { tidied <- r.Tidy(ctx) }()
		for writes := int64(-1); writes != r.Writes(); time.Sleep(moment) {
			writes = r.Writes()
		}
		l.erase(11)
		log.hold.Store(new(func() error { <-goOn; return nil }))
		go func() { purged <- r.Purge() }()
		time.Sleep(moment)
		return nil
	})

	time.Sleep(moment)
	close(goOn)
	if err := errors.Join(err, <-tidied, <-purged); err != nil {
		t.Fatal(err)
	}

	l.erase(21)
	l.expectGone("a backup", r.takeBackup())
	r.tidy()
	l.expectGone("the data directory", readDataDir(t, r.dir))
	l.expect(r.Store)
}

// forgetErasures changes a closed store with one partition as if its erasures had been finished.
func (r *rig) forgetErasures(upkeep, format string) {
	r.t.Helper()
	r.editFile(func(tx *bbolt.Tx) error {
		rows, meta := tx.Bucket([]byte("upkeep")), tx.Bucket([]byte("meta"))
		uid, _ := rows.Cursor().First()
		described, err := bolt.Reseal([]byte("store"), meta.Get([]byte("store")), func(row []byte) []byte {
			return bytes.Replace(row, fmt.Appendf(nil, `"format":%d`, bolt.Format), []byte(`"format":`+format), 1)
		})
		return errors.Join(err, rows.Put(bytes.Clone(uid), sealed(string(uid), []byte(upkeep))),
			meta.Put([]byte("store"), described))
	})
}

// withUnfinishedErasures returns a closed store whose file has four erased records: in a pack, in a batch with other
// records, and alone in a batch.
func withUnfinishedErasures(t *testing.T) (*rig, *ledger) {
	t.Helper()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(30, 10)
	l.add(2, 1)
	l.erase(3)
	r.tidy()
	l.erase(7, 8, 295, 300)
	r.close()
	if rep := r.check(); len(rep.Notes) > 0 {
		t.Errorf("Check notes %q, want no notes on erasures that wait for tidying", rep.Notes)
	}

	return r, l
}

// TestUpgradeFinishesErasures checks that an upgrade removes erased records that are still in the bbolt file. Release
// 0.4 could forget an erasure before its records had left the file.
func TestUpgradeFinishesErasures(t *testing.T) {
	t.Parallel()
	r, l := withUnfinishedErasures(t)
	r.forgetErasures(`{"packed":270}`, "3")
	if notes := r.check().Notes; len(notes) != 1 || !strings.Contains(notes[0], "records: 4, first offset: 7") ||
		!strings.Contains(notes[0], "upgrade") {
		t.Errorf("Check notes %q, want one note on 4 records from offset 7 that mentions the upgrade", notes)
	}

	restored := r.restore(r.readFiles()["oncelog.db"])
	r.open()
	r.restart(r.crash) // between the upgrade and the first pass
	defer r.close()

	for _, upgraded := range []*rig{r, restored} {
		upgraded.tidy()
		l.expectGone("the data directory", readDataDir(t, upgraded.dir))
		l.expect(upgraded.Store)
	}
}

func TestCheckFindsForgottenErasures(t *testing.T) {
	t.Parallel()
	r, _ := withUnfinishedErasures(t)
	r.forgetErasures(`{"packed":270,"erased":[{"from":7,"to":8}],"complete":true}`, "4")
	rep, err := bolt.Check(r.dir, nil)
	if err != nil || len(rep.Problems) != 1 || !strings.Contains(rep.Problems[0], "records: 3, first offset: 8") {
		t.Errorf("Check = %+v, %v; want one problem with 3 records from offset 8", rep, err)
	}
}
