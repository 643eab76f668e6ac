package pid

import (
	"bytes"
	"encoding/binary"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// A BookmarkKey identifies the bookmark of a named producer in a partition.
type BookmarkKey struct {
	UID uint64 // the partition's unique ID
	ID  int64  // the producer's ID
}

// Encode returns the key of the bookmark's row. The partition comes first, so that deleting a topic can delete
// its bookmarks as key ranges.
func (k BookmarkKey) Encode() []byte { return row.OffsetKey(k.UID, k.ID) }

// DecodeBookmarkKey is the inverse of [BookmarkKey.Encode].
func DecodeBookmarkKey(key []byte) (BookmarkKey, error) {
	if len(key) != row.OffsetKeyLen {
		return BookmarkKey{}, row.ErrDamaged
	}
	return BookmarkKey{UID: row.UIDOf(key), ID: row.OffsetOf(key)}, nil
}

// A Bookmark is the text that a named producer has stored with a batch. The zero value means that there is none.
type Bookmark struct {
	NextSeq int64 // the producer's next sequence after that batch
	Text    string
}

// Encode returns the value of the bookmark's row.
func (b Bookmark) Encode() []byte {
	value := make([]byte, 0, binary.MaxVarintLen64+len(b.Text))
	value = binary.AppendUvarint(value, uint64(b.NextSeq))
	return append(value, b.Text...)
}

func decodeBookmark(value []byte) (Bookmark, error) {
	fields := row.Reader{Rest: value}
	nextSeq := fields.Number(sequence.Max + 1)
	if fields.Failed || len(fields.Rest) == 0 {
		return Bookmark{}, row.ErrDamaged
	}
	return Bookmark{NextSeq: nextSeq, Text: string(fields.Rest)}, nil
}

// ReadBookmark returns a bookmark from the bbolt file, or the zero value if the file has none.
func ReadBookmark(tx *bbolt.Tx, k BookmarkKey) (Bookmark, error) {
	value, err := row.InBookmarks.Lookup(tx, k.Encode())
	if err != nil || value == nil {
		return Bookmark{}, err
	}
	return decodeBookmark(value)
}

// UnsavedBookmarks holds the bookmarks that are in the write-ahead log, but not yet in the bbolt file. The zero
// value is empty. It has no lock of its own.
type UnsavedBookmarks struct {
	byKey map[BookmarkKey]Bookmark
}

// Get returns a bookmark, or the zero value if the bbolt file is up to date.
func (u *UnsavedBookmarks) Get(k BookmarkKey) Bookmark { return u.byKey[k] }

// ApplyRow records a bookmark whose row is durable, or forgets it if value is nil. A deletion need not hide the
// row in the bbolt file, because the producer's name is deleted with it, and its ID is never looked up again.
func (u *UnsavedBookmarks) ApplyRow(key, value []byte) error {
	k, err := DecodeBookmarkKey(key)
	if err != nil {
		return err
	}
	if value == nil {
		delete(u.byKey, k)
		return nil
	}

	bookmark, err := decodeBookmark(value)
	if err != nil {
		return err
	}
	if u.byKey == nil {
		u.byKey = map[BookmarkKey]Bookmark{}
	}
	u.byKey[k] = bookmark
	return nil
}

// EvictSaved forgets the bookmarks that a checkpoint has written. It keeps those that changed while the
// checkpoint was running.
func (u *UnsavedBookmarks) EvictSaved(written *row.Changes) {
	for k, bookmark := range u.byKey {
		if saved, _ := written.Get(row.InBookmarks, k.Encode()); bytes.Equal(saved, bookmark.Encode()) {
			delete(u.byKey, k)
		}
	}

	if len(u.byKey) == 0 {
		u.byKey = nil // an emptied Go map does not release its memory
	}
}
