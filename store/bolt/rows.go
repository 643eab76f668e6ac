package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// errPieces means that the rows of a batch are incomplete or do not match its event.
var errPieces = errors.New("its rows are missing or do not belong together")

// rowCursor reads the batches and packs of a partition. It treats the pieces of a long value as one row.
type rowCursor struct {
	uid    uint64
	cursor *bbolt.Cursor
	k, v   []byte // the piece that comes next
	joined []byte // the last value that had several pieces

	cache   *packCache // may be nil
	pack    *pack      // the last one
	damaged *packError // the last one that could not be unpacked
	whole   [1]part    // memory for a batch that is not packed
}

func newRowCursor(tx *bbolt.Tx, uid uint64, cache *packCache) *rowCursor {
	return &rowCursor{uid: uid, cursor: row.InBatches.Of(tx).Cursor(), cache: cache}
}

// noRow is the offset of the row after a partition's last one.
const noRow = math.MaxInt64

// offset returns the key of the row that comes next.
func (r *rowCursor) offset() int64 {
	if !row.HasUID(r.k, r.uid) {
		return noRow
	}
	return row.OffsetOf(r.k)
}

// isBatch reports whether the row that comes next is a batch, and not a pack.
func (r *rowCursor) isBatch() bool { return len(r.v) > 0 && r.v[0] == batchMark }

// seek goes to the first row at or above an offset.
func (r *rowCursor) seek(offset int64) { r.k, r.v = r.cursor.Seek(row.OffsetKey(r.uid, offset)) }

// seekBack goes to the only row that can have an offset: the last one at or below it. If there is none, it goes to
// the first one above it.
func (r *rowCursor) seekBack(offset int64) {
	if k, _ := row.SeekBefore(r.cursor, row.OffsetKey(r.uid, offset+1)); row.HasUID(k, r.uid) {
		offset = min(offset, row.OffsetOf(k))
	}
	r.seek(offset)
}

// take returns the value of the next row, which is valid until the next call. It moves on even if it fails.
func (r *rowCursor) take() (value []byte, err error) {
	key, value := r.k[:row.OffsetKeyLen], r.v
	if len(r.k) != row.OffsetKeyLen {
		err = errPieces
	}
	r.k, r.v = r.cursor.Next()
	for n := uint32(1); len(r.k) == pieceKeyLen && bytes.HasPrefix(r.k, key); n++ {
		if binary.BigEndian.Uint32(r.k[row.OffsetKeyLen:]) != n || len(r.v) > pieceLen || len(value) > mostUnpacked {
			err = errPieces
		}
		if err == nil {
			if n == 1 {
				r.joined = append(r.joined[:0], value...)
			}
			r.joined = append(r.joined, r.v...)
			value = r.joined
		}
		r.k, r.v = r.cursor.Next()
	}
	return value, err
}

// takeBatch is like take, for a row that has to be the batch of an event.
func (r *rowCursor) takeBatch(e *event) ([]part, error) {
	offset := r.offset()
	value, err := r.take()
	if err != nil || offset != e.offset || !e.describes(value) {
		return nil, errPieces
	}
	r.whole[0] = part{e.span(), value}
	return r.whole[:], nil
}

// takePack is like take, for a pack.
func (r *rowCursor) takePack() (*pack, error) {
	offset := r.offset()
	value, err := r.take()
	if err != nil {
		return nil, &packError{offset, err}
	}
	return unpack(r.uid, offset, value)
}

// parts returns the records of an event's batch that are not holes, of which there must be some. They are valid until
// the next call. It fails if the file lacks one of them.
func (r *rowCursor) parts(e *event, erased holes) ([]part, error) {
	parts, err := r.stored(e)
	if err == nil {
		parts, err = erased.cut(parts)
	}
	if err != nil {
		return nil, err
	}
	n := recordsIn(parts)
	if n != erased.records(e.span()) || n == int64(e.count) && !e.describes(parts[0].bytes) {
		return nil, errPieces
	}
	return parts, nil
}

// stored returns what the file has of an event's batch.
func (r *rowCursor) stored(e *event) ([]part, error) {
	if r.pack.has(r.uid, e.span()) {
		return r.pack.within(e.span()), nil
	}
	if r.offset() != e.offset { // as it is while batches are read in order
		r.seekBack(e.lastOffset())
	}
	switch {
	case r.offset() > e.lastOffset():
		return nil, errPieces
	case r.isBatch():
		return r.takeBatch(e)
	case r.damaged != nil && r.damaged.offset == r.offset():
		return nil, r.damaged
	}
	if r.pack = r.cache.get(r.uid, e.span()); r.pack == nil {
		p, err := r.takePack()
		if err != nil {
			r.damaged, _ = errors.AsType[*packError](err)
			return nil, err
		}
		r.pack = p
	}
	return r.pack.within(e.span()), nil
}
