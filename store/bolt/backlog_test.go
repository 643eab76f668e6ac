package bolt_test

import (
	"errors"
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
