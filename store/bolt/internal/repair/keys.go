package repair

import (
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// forgetKeysOfLostRecords removes the idempotency keys of the lost records, so that their resent copies are stored.
// The keys of erased and trimmed records stay.
func (r *rebuild) forgetKeysOfLostRecords() error {
	if len(r.report.Lost) == 0 {
		return nil
	}

	for from := []byte{0}; from != nil; {
		changed, next, err := r.nextRowsWithLostKeys(from)
		if err != nil {
			return err
		}
		for _, c := range changed {
			if err := r.out.put(c.Bucket, c.Key, c.Value); err != nil {
				return err
			}
		}
		from = next
	}
	return nil
}

// nextRowsWithLostKeys returns new values for the rows of the index that have keys of lost records, starting at the row
// key from. It stops when they fill a transaction, and returns the key at which to continue, or nil at the end.
func (r *rebuild) nextRowsWithLostKeys(from []byte) (changed []row.Row, next []byte, err error) {
	size := 0
	for k, sealed := range r.out.rows(row.InKeys, from, nil) {
		if size > bytesPerTransaction {
			return changed, slices.Clone(k), nil
		}

		rest, isChanged, err := keyindex.Forget(k, withoutSum(sealed), r)
		if err != nil {
			return nil, nil, err
		}
		if isChanged {
			changed = append(changed, row.Row{Bucket: row.InKeys, Key: slices.Clone(k), Value: rest})
			size += len(sealed)
		}
		r.out.countRead(len(sealed))
	}
	return changed, nil, nil
}

// HasLost implements [keyindex.Losses].
func (r *rebuild) HasLost(keyed keyindex.Range) bool {
	p := r.byUID[keyed.UID]
	return p != nil && p.lost.NextHole(keyed.Offset) < keyed.Offset+int64(keyed.Count)
}

// HasErased implements [keyindex.Losses].
func (r *rebuild) HasErased(keyed keyindex.Range) bool {
	p := r.byUID[keyed.UID]
	return p != nil && p.erased.NextHole(keyed.Offset) < keyed.Offset+int64(keyed.Count)
}
