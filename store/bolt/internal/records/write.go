package records

import (
	"bytes"
	"encoding/binary"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

const (
	// pieceLen is the length of the pieces of a long batch: four of them fill a page. For a whole
	// batch bbolt would need many pages in a row, and once they are free again, few other batches would fit
	// there.
	pieceLen    = (boltfile.PageSize-16)/4 - 16 - pieceKeyLen
	pieceKeyLen = row.OffsetKeyLen + 4
)

// Put writes a batch or a pack. A long one is split into pieces: the first has the key of the batch, the
// others have that key followed by their number.
func Put(batches *bbolt.Bucket, key, b []byte) error {
	if err := batches.Put(key, b[:min(len(b), pieceLen)]); err != nil {
		return err
	}
	for n := uint32(1); len(b) > pieceLen; n++ {
		b = b[pieceLen:]
		pieceKey := binary.BigEndian.AppendUint32(key[:row.OffsetKeyLen:row.OffsetKeyLen], n)
		if err := batches.Put(pieceKey, b[:min(len(b), pieceLen)]); err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes the batches and packs of a partition that begin in a range.
func Delete(batches *bbolt.Bucket, uid uint64, keys Span) error {
	var old [][]byte
	cursor, end := batches.Cursor(), row.OffsetKey(uid, keys.To)
	for k, _ := cursor.Seek(row.OffsetKey(uid, keys.From)); k != nil && bytes.Compare(k, end) < 0; k, _ = cursor.Next() {
		old = append(old, k)
	}
	for _, k := range slices.Backward(old) { // from the end, so that bbolt need not move the other rows of a page
		if err := batches.Delete(k); err != nil {
			return err
		}
	}
	return nil
}
