// Package rowtest gives the tests of the engine's inner packages a real bbolt file.
package rowtest

import (
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// Open returns a temporary bbolt file that has the store's buckets, all empty. It is closed when the test ends.
func Open(t testing.TB) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "test.db"), 0o600, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})

	Update(t, db, row.MakeBuckets)
	return db
}

// Update runs a write transaction, and ends the test if it fails.
func Update(t testing.TB, db *bbolt.DB, fn func(tx *bbolt.Tx) error) {
	t.Helper()
	if err := db.Update(fn); err != nil {
		t.Fatal(err)
	}
}

// View runs a read transaction, and ends the test if it fails.
func View(t testing.TB, db *bbolt.DB, fn func(tx *bbolt.Tx) error) {
	t.Helper()
	if err := db.View(fn); err != nil {
		t.Fatal(err)
	}
}

// Load verifies each row of a bucket and passes it to apply, as recovery does. It ends the test on an error.
func Load(t testing.TB, db *bbolt.DB, b row.Bucket, apply func(key, value []byte) error) {
	t.Helper()
	View(t, db, func(tx *bbolt.Tx) error {
		return b.Each(tx, func(k, v []byte) error {
			value, err := row.Unseal(k, v)
			if err != nil {
				return err
			}
			return apply(k, value)
		})
	})
}

// LargeNumbers returns numbers for an encoder's tests: one beyond int32, one beyond uint32, and one close to the
// highest offset. A test may add up to 100 to each, to tell its fields apart.
func LargeNumbers() []int64 { return []int64{1 << 31, 1 << 32, sequence.Max - 100} }
