package row

import (
	"bytes"

	"go.etcd.io/bbolt"
)

// Lookup returns the verified value of a row, or nil if there is no such row. All keys of the bucket must have the same
// length. A bucket that an older format lacks counts as empty.
//
// A search also misses a row if its key is corrupt, or any key on the way to it. Lookup therefore returns [ErrDamaged]
// for a missing row, unless there is a valid row or the bucket's edge on each side of the key.
func (b Bucket) Lookup(tx *bbolt.Tx, key []byte) ([]byte, error) {
	rows := b.Of(tx)
	if rows == nil {
		return nil, nil
	}

	cursor := rows.Cursor()
	k, v := cursor.Seek(key)
	if bytes.Equal(k, key) {
		return Unseal(k, v)
	}
	if !isValidNeighbour(k, v, key, +1) {
		return nil, ErrDamaged
	}

	if k == nil {
		k, v = cursor.Last()
	} else {
		k, v = cursor.Prev()
	}
	if !isValidNeighbour(k, v, key, -1) {
		return nil, ErrDamaged
	}
	return nil, nil
}

// isValidNeighbour reports whether the row (k, v) is intact, and sorts before key (side -1) or after it (side +1). A nil
// k is the bucket's edge.
func isValidNeighbour(k, v, key []byte, side int) bool {
	return k == nil || len(k) == len(key) && bytes.Compare(k, key) == side && IsIntact(k, v)
}

// IsIntact reports whether a row matches its checksum.
func IsIntact(key, v []byte) bool {
	_, err := Unseal(key, v)
	return err == nil
}
