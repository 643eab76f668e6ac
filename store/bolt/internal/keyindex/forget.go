package keyindex

import (
	"slices"

	"github.com/oncelog/oncelog/store/sequence"
)

// Losses tells [Forget] what has become of records.
type Losses interface {
	// HasLost reports whether the repair has given up any record of a range.
	HasLost(r Range) bool
	// HasErased reports whether any record of a range was erased before the repair.
	HasErased(r Range) bool
}

// Forget returns the unsealed value of an index row without what refers to lost records, for a repair. It reports
// whether that has changed the value.
//
// A key is dropped if all of its records are lost. If a request has lost only some of its appends, its key stays with
// the others. A retry is then refused, because storing it would repeat those. So is the retry of a lost batch that had
// an erased record, because storing it would bring that record back; see [Entry.MatchesNoRetry].
//
// A row may end up empty, and a Bloom filter keeps the dropped keys. Lookups and merges allow both.
func Forget(rowKey, value []byte, losses Losses) (rest []byte, changed bool, err error) {
	if !holdsKeys(rowKey) {
		return value, false, nil
	}

	var e Entry
	rest = make([]byte, 0, len(value))
	err = forEachKeyInRow(value, func(h Hash, entry []byte) {
		switch {
		case e.Decode(entry) != nil || !e.hasLostRecord(losses):
			rest = appendKeyToRow(rest, h, entry)
			return
		case e.OfRecord:
			rest = appendKeysOfRemainingRecords(rest, h, &e, losses)
		default:
			rest = appendKeyOfRemainingAppends(rest, h, &e, losses)
		}
		changed = true
	})
	return rest, changed, err
}

// MatchesNoRetry reports whether the entry of a whole request has no digest, as after [Forget].
func (e *Entry) MatchesNoRetry() bool { return !e.OfRecord && e.Digest == sequence.Digest{} }

func (e *Entry) hasLostRecord(losses Losses) bool {
	return slices.ContainsFunc(e.Ranges, func(r Range) bool {
		r.Count += int32(len(e.Following) / HashLen)
		return losses.HasLost(r)
	})
}

// appendKeysOfRemainingRecords adds to a row the keys of those records of e that are not lost. Consecutive ones still
// share an entry.
func appendKeysOfRemainingRecords(row []byte, first Hash, e *Entry, losses Losses) []byte {
	hashes, at := append(first[:], e.Following...), e.Ranges[0]
	isLost := func(i int) bool { return losses.HasLost(Range{at.UID, at.Offset + int64(i), 1}) }

	for from, count := 0, len(hashes)/HashLen; from < count; {
		to := from
		for to < count && !isLost(to) {
			to++
		}

		if run := hashes[from*HashLen : to*HashLen]; len(run) > 0 {
			e.Ranges[0].Offset, e.Following = at.Offset+int64(from), run[HashLen:]
			row = appendKeyToRow(row, Hash(run), e.Append(nil))
		}
		from = to + 1
	}
	return row
}

// appendKeyOfRemainingAppends adds the key of a whole request to a row, unless its retry may be stored again.
func appendKeyOfRemainingAppends(row []byte, h Hash, e *Entry, losses Losses) []byte {
	e.Ranges = slices.DeleteFunc(e.Ranges, func(r Range) bool { return losses.HasLost(r) && !losses.HasErased(r) })
	if len(e.Ranges) == 0 {
		return row
	}

	if e.hasLostRecord(losses) {
		e.Digest = sequence.Digest{}
	}
	return appendKeyToRow(row, h, e.Append(nil))
}
