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
	// chunkLen is the size of the chunks into which a large batch is split, chosen so that four chunks fill a
	// page. An unsplit batch would need many contiguous bbolt pages, which few other batches could reuse once
	// they are freed.
	chunkLen    = (boltfile.PageSize-16)/4 - 16 - chunkKeyLen
	chunkKeyLen = row.OffsetKeyLen + 4
)

// Put stores a batch or a compressed pack. A large value is split into chunks: the first is stored under key,
// and the others under key followed by the chunk number.
func Put(batches *bbolt.Bucket, key, b []byte) error {
	if err := batches.Put(key, b[:min(len(b), chunkLen)]); err != nil {
		return err
	}

	for n := uint32(1); len(b) > chunkLen; n++ {
		b = b[chunkLen:]
		chunkKey := binary.BigEndian.AppendUint32(key[:row.OffsetKeyLen:row.OffsetKeyLen], n)
		if err := batches.Put(chunkKey, b[:min(len(b), chunkLen)]); err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes a partition's batches and compressed packs whose base offsets lie in the range keys.
func Delete(batches *bbolt.Bucket, uid uint64, keys Span) error {
	var old [][]byte
	cursor := batches.Cursor()
	start, end := row.OffsetKey(uid, keys.From), row.OffsetKey(uid, keys.To)
	for k, _ := cursor.Seek(start); k != nil && bytes.Compare(k, end) < 0; k, _ = cursor.Next() {
		old = append(old, k)
	}

	// Delete in reverse order, so that bbolt does not have to shift the remaining rows of a page each time. Use one
	// cursor for all rows, because Bucket.Delete allocates a new one for each.
	for _, k := range slices.Backward(old) {
		cursor.Seek(k)
		if err := cursor.Delete(); err != nil {
			return err
		}
	}
	return nil
}
