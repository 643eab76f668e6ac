package keyindex

import (
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// These functions let a repair work on the rows of an index that is not loaded.

// serialKeyLen is the length of a row's kind and serial number, with which each key begins.
const serialKeyLen = 1 + 8

// IsRow reports whether a key and its unsealed value have the form of a row of the index.
func IsRow(key, value []byte) bool {
	if holdsKeys(key) {
		return forEachKeyInRow(value, func(Hash, []byte) {}) == nil
	}
	return len(key) == serialKeyLen && key[0] == rowKindLegacyFilter || len(key) > serialKeyLen && key[0] == rowKindRun
}

// holdsKeys reports whether a row lists idempotency keys, as opposed to a header or a Bloom filter.
func holdsKeys(rowKey []byte) bool {
	switch len(rowKey) {
	case serialKeyLen:
		return rowKey[0] == rowKindRecent
	case serialKeyLen + HashLen:
		return rowKey[0] == rowKindLegacyRun
	}
	return len(rowKey) == runRowKeyLen && rowKey[0] == rowKindRun
}

// EachEntry calls visit for every stored entry. The entry is valid only during the call.
func EachEntry(tx *bbolt.Tx, visit func(*Entry)) error {
	var e Entry
	return row.InKeys.Each(tx, func(k, v []byte) error {
		keys, err := row.Unseal(k, v)
		if err != nil || !holdsKeys(k) {
			return err
		}
		return forEachKeyInRow(keys, func(_ Hash, entry []byte) {
			if e.Decode(entry) == nil {
				visit(&e)
			}
		})
	})
}

// NextRecentRow returns the row that adds a key after all stored ones.
func NextRecentRow(tx *bbolt.Tx, h Hash, entry []byte) row.Row {
	var number uint64
	if last, _ := row.InKeys.Cursor(tx).SeekBefore([]byte{rowKindRecent + 1}); last != nil {
		number = serialNumberFromRowKey(last) + 1
	}
	return row.Row{Bucket: row.InKeys, Key: encodeRowKey(rowKindRecent, number), Value: appendKeyToRow(nil, h, entry)}
}
