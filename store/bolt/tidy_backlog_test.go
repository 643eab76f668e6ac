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

// TestBackupBesideRound: a backup begins while a round waits to punch pages, and is still purging when that round ends.
// The erasures before and after it must all leave the disk.
func TestBackupBesideRound(t *testing.T) {
	t.Parallel()
	const moment = 50 * time.Millisecond // for a step that cannot be observed. If it is too short, the test only misses its case
	r, log := newLeader(t, bolt.Options{})
	l := r.ledger("t", 100, 64<<20)
	l.add(4, 10)
	l.erase(1)

	tidied, purged, goOn := make(chan error, 1), make(chan error, 1), make(chan struct{})
	err := r.View(func(*bbolt.Tx) error { // the round cannot punch while this is open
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
	l.expectGone("a backup", r.copied())
	r.tidy()
	l.expectGone("the data directory", onDisk(t, r.dir))
	l.expect(r.Store)
}

// forgetErasures changes a closed store with one partition as if its erasures had been finished.
func (r *rig) forgetErasures(upkeep, format string) {
	r.t.Helper()
	r.edit(func(tx *bbolt.Tx) error {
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
	r := rigIn(t, t.TempDir(), bolt.Options{})
	l := r.ledger("t", 1000, 64<<20)
	l.add(30, 10)
	l.add(2, 1)
	l.erase(3)
	r.tidy()
	l.erase(7, 8, 295, 300)
	r.close()
	if rep := r.check(); len(rep.Notes) > 0 {
		t.Errorf("erasures that wait for a round are noted: %q", rep.Notes)
	}

	return r, l
}

// TestUpgradeFinishesErasures: release 0.4 could forget an erasure before its records had left the file.
func TestUpgradeFinishesErasures(t *testing.T) {
	t.Parallel()
	r, l := withUnfinishedErasures(t)
	r.forgetErasures(`{"packed":270}`, "3")
	if notes := r.check().Notes; len(notes) != 1 || !strings.Contains(notes[0], "records: 4, first offset: 7") ||
		!strings.Contains(notes[0], "upgrade") {
		t.Errorf("check notes %q", notes)
	}

	restored := r.restored(r.files()["oncelog.db"])
	r.open()
	r.restart(r.crash) // between the upgrade and the first round
	defer r.close()

	for _, upgraded := range []*rig{r, restored} {
		upgraded.tidy()
		l.expectGone("the data directory", onDisk(t, upgraded.dir))
		l.expect(upgraded.Store)
	}
}

func TestCheckFindsForgottenErasures(t *testing.T) {
	t.Parallel()
	r, _ := withUnfinishedErasures(t)
	r.forgetErasures(`{"packed":270,"erased":[{"from":7,"to":8}],"complete":true}`, "4")
	rep, err := bolt.Check(r.dir, nil)
	if err != nil || len(rep.Problems) != 1 || !strings.Contains(rep.Problems[0], "records: 3, first offset: 8") {
		t.Errorf("check: %+v, %v", rep, err)
	}
}
