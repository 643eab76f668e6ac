package boltfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
)

// A compaction may replace the file while another process waits for its lock. That process must get the new file,
// because the old one does not match the journal, which a server may have continued since.
func TestFileReplacedWhileWaitingForItsLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	old := createLocked(t, path, "old")
	if err := createLocked(t, path+".new", "new").Close(); err != nil {
		t.Fatal(err)
	}

	var db *bbolt.DB
	done := make(chan error, 1)
	go func() {
		var err error
		db, _, err = boltfile.Check(path, &bbolt.Options{})
		done <- err
	}()

	for openCount(t, path) < 2 { // Wait until Check has opened the old file too, and waits for its lock.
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
			t.Error("Check opened the old file, want the new one")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// createLocked makes a file with one bucket, and keeps it locked.
func createLocked(t *testing.T, path, bucket string) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}

	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte(bucket))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// openCount returns how many times this process has the file open.
func openCount(t *testing.T, path string) (n int) {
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
