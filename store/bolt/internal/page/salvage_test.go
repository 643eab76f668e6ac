package page

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

const (
	salvagePageSize = 512
	salvageRows     = 300
)

// fileToSalvage returns a file with an inline bucket, and one with three levels and overflow pages.
func fileToSalvage(tb testing.TB) []byte {
	tb.Helper()
	db, err := bbolt.Open(filepath.Join(tb.TempDir(), "db"), 0o600, &bbolt.Options{PageSize: salvagePageSize, NoSync: true})
	if err != nil {
		tb.Fatal(err)
	}
	defer db.Close()

	err = db.Update(func(tx *bbolt.Tx) error {
		small, _ := tx.CreateBucket([]byte("small"))
		large, err := tx.CreateBucket([]byte("large"))
		for n := range salvageRows - 2 {
			err = errors.Join(err, large.Put(fmt.Appendf(nil, "key %03d", n), []byte("value")))
		}
		return errors.Join(err, large.Put([]byte("long"), make([]byte, 2000)), small.Put([]byte("k"), []byte("v")))
	})

	var file bytes.Buffer
	errCopy := db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(&file)
		return err
	})
	if err := errors.Join(err, errCopy); err != nil {
		tb.Fatal(err)
	}
	return file.Bytes()
}

// FuzzSalvager overwrites a part of a file. The walk must end, stay within the file, and show it if rows are missing.
func FuzzSalvager(f *testing.F) {
	intact := fileToSalvage(f)
	f.Add(uint(0), []byte{})
	for at := uint(2 * salvagePageSize); at < uint(len(intact)); at += salvagePageSize {
		f.Add(at, make([]byte, 64))
		f.Add(at+10, []byte{1})                          // the count
		f.Add(at+15, []byte{255})                        // the overflow
		f.Add(at+24, []byte{byte(at / salvagePageSize)}) // a branch becomes its own child
	}

	f.Fuzz(func(t *testing.T, at uint, damage []byte) {
		file := bytes.Clone(intact)
		copy(file[at%uint(len(file)):], damage)
		s, err := NewSalvager(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			return
		}

		rows, showsDamage := 0, false
		for _, bucket := range []string{"small", "large"} {
			showsDamage = showsDamage || !s.HasBucket(bucket)
			err := s.Walk(bucket, func(leaf *SalvagedLeaf) error {
				rows += len(leaf.Pairs)
				showsDamage = showsDamage || leaf.Damaged
				return nil
			})
			if err != nil {
				t.Fatalf("Walk = %v, want it to read only within the file", err)
			}
		}

		showsDamage = s.HasOrphans() || showsDamage
		if bytes.Equal(file, intact) && (rows != salvageRows || showsDamage) {
			t.Errorf("the intact file has %d rows, and damage: %v; want %d, and none", rows, showsDamage, salvageRows)
		}
		// Longer damage can forge a valid page.
		if len(damage) == 1 && rows < salvageRows && !showsDamage {
			t.Errorf("got %d of %d rows, and no sign of damage", rows, salvageRows)
		}
	})
}
