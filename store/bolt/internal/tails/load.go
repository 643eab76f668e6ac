package tails

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// maxUnreadable is how often loading goes on after a page or a row that cannot be read.
const maxUnreadable = 10_000

// unknownOffsets are the offsets of a corrupt row.
var unknownOffsets = records.Span{From: 0, To: math.MaxInt64}

// IsCorrupt reports whether the row could not be loaded. It may then contain any record of any partition.
func (r *Row) IsCorrupt() bool { return r.Offsets == unknownOffsets }

// A loader joins the pieces of each row, and adds the rows to a log.
type loader struct {
	log     *Log
	keep    func(uid uint64, events []event.Event) []event.Event
	corrupt []Row
	damage  error

	key, value []byte        // the row whose pieces are being joined
	events     []event.Event // reusable buffer
}

// Load fills an empty log from the bucket. It passes the events of each intact row to keep, oldest first, which must
// return those that belong to the partition's tail. The events are valid only during that call.
//
// Load skips corrupt rows and pages, and returns an error about the first. Their keys cannot be trusted, so the caller
// must find out which partitions lack events.
func (l *Log) Load(tx *bbolt.Tx, keep func(uid uint64, events []event.Event) []event.Event) error {
	in := loader{log: l, keep: keep}
	in.readPieces(tx)
	in.finishRow()

	byKey := func(a, b Row) int { return a.Compare(b.Key) }
	slices.SortFunc(l.rows, byKey) // bbolt may have misplaced rows next to a corrupt key

	// A corrupt key may equal an intact one. Deleting it would then delete the intact row.
	deletable := slices.DeleteFunc(in.corrupt, func(r Row) bool {
		_, isTaken := l.find(r.Key)
		return isTaken
	})
	for _, r := range deletable {
		l.add(r, nil)
	}
	slices.SortFunc(l.rows, byKey)

	if n := len(l.rows); n > 0 {
		l.nextCheckpoint = l.rows[n-1].Checkpoint + 1
	}
	return in.damage
}

// readPieces reads the whole bucket. When bbolt's cursor panics at a corrupt page, it has already advanced in the
// branch page above, so its next move leads to the following page.
func (in *loader) readPieces(tx *bbolt.Tx) {
	cursor := row.InTails.Cursor(tx)
	start := cursor.First

	for range maxUnreadable {
		err := boltfile.Read(func() error {
			for k, v := start(); k != nil; k, v = cursor.Next() {
				in.addPiece(k, v)
			}
			return nil
		})
		if err == nil {
			return
		}

		in.damage = cmp.Or(in.damage, err)
		start = cursor.Next
	}
}

func (in *loader) addPiece(k, v []byte) {
	// Only corruption gives such lengths, or a number so high that the following ones could overflow.
	if len(k) < row.OffsetKeyLen || len(v) > boltfile.PageSize || row.UIDOf(k) > math.MaxInt64 {
		in.damage = cmp.Or(in.damage, row.ErrDamaged)
		return
	}

	continuesRow := len(k) > row.OffsetKeyLen && bytes.Equal(k[:row.OffsetKeyLen], in.key)
	if !continuesRow {
		in.finishRow()
		in.key = append(in.key, k[:row.OffsetKeyLen]...)
	}
	in.value = append(in.value, v...)
}

func (in *loader) finishRow() {
	if len(in.key) == 0 {
		return
	}

	r := Row{Key: Key{row.UIDOf(in.key), uint64(row.OffsetOf(in.key))}, bytes: uint32(rowHeaderBytes + len(in.value))}
	value, err := row.Unseal(in.key, in.value)
	in.key, in.value = in.key[:0], in.value[:0]
	if err == nil {
		in.events, err = decode(in.events[:0], value)
	}
	if err != nil {
		r.Offsets = unknownOffsets
		in.corrupt = append(in.corrupt, r)
		in.damage = cmp.Or(in.damage, fmt.Errorf("checkpoint %d, partition uid %d: %w", r.Checkpoint, r.UID, err))
		return
	}

	r.Offsets = offsetsOfBatches(in.events)
	in.log.add(r, in.keep(r.UID, in.events))
}
