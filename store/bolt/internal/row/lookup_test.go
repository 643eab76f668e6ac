package row_test

import (
	"errors"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestLookupTrustsAMissOnlyBetweenValidRows(t *testing.T) {
	t.Parallel()
	db := rowtest.Open(t)
	expect := func(key, want string, wantErr error) {
		t.Helper()
		rowtest.View(t, db, func(tx *bbolt.Tx) error {
			if got, err := row.InWriters.Lookup(tx, []byte(key)); string(got) != want || !errors.Is(err, wantErr) {
				t.Errorf("Lookup(%q) = %q, %v; want %q, %v", key, got, err, want, wantErr)
			}
			return nil
		})
	}
	expect("a", "", nil)

	// The key "g" has become "f", and "ll" is from another bucket.
	for stored, written := range map[string]string{"b": "b", "d": "d", "f": "g", "j": "j", "ll": "ll", "n": "n"} {
		rowtest.Update(t, db, func(tx *bbolt.Tx) error {
			return row.InWriters.Of(tx).Put([]byte(stored), row.Seal([]byte(written), []byte("value")))
		})
	}

	expect("d", "value", nil)
	for _, key := range []string{"a", "c", "z"} {
		expect(key, "", nil)
	}
	for _, key := range []string{"e", "f", "g", "k", "m"} {
		expect(key, "", row.ErrDamaged)
	}
}
