package row_test

import (
	"bytes"
	"testing"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

func TestKeysKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		uid, offset, number := uint64(n+1), n, uint64(n+2)
		key := row.EventKey(uid, offset, number)

		if row.UIDOf(key) != uid || row.OffsetOf(key) != offset || row.NumberOf(key) != number {
			t.Errorf("the key %x does not hold %x, %x and %x", key, uid, offset, number)
		}
		if !bytes.HasPrefix(key, row.OffsetKey(uid, offset)) || !bytes.HasPrefix(key, row.UIDKey(uid)) {
			t.Errorf("the key %x does not start with those of its partition and offset", key)
		}
		if bytes.Compare(row.OffsetKey(uid, offset-1), row.OffsetKey(uid, offset)) >= 0 {
			t.Errorf("offset %d does not sort after its predecessor", offset)
		}
	}
}
