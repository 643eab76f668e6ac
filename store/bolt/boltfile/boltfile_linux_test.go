package boltfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
)

// TestReplacedWhileItWaits: a compaction may replace the file while others wait for its lock. They must
// get the new file: the old one does not fit the journal, which a server may have continued since.
func TestReplacedWhileItWaits(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	old := create(t, path, "old")
	if err := create(t, path+".new", "new").Close(); err != nil {
		t.Fatal(err)
	}

	var db *bbolt.DB
	done := make(chan error, 1)
	go func() {
		var err error
		db, _, err = boltfile.Check(path, &bbolt.Options{})
		done <- err
	}()

	for opened(t, path) < 2 { // by old, and by Check, which waits
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	err := db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket([]byte("new")) == nil {
			t.Error("it is the old file")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// create makes a file with one bucket, and keeps it locked.
func create(t *testing.T, path, bucket string) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err == nil {
		err = db.Update(func(tx *bbolt.Tx) error { _, err := tx.CreateBucket([]byte(bucket)); return err })
	}
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// opened returns how many times this process has the file open.
func opened(t *testing.T, path string) (n int) {
	t.Helper()
	const dir = "/proc/self/fd"
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if to, err := os.Readlink(filepath.Join(dir, f.Name())); err == nil && to == path {
			n++
		}
	}
	return n
}
