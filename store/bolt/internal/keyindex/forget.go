package keyindex

import "slices"

// Forget returns the unsealed value of an index row without what refers to lost records, for a repair. It reports
// whether that has changed the value.
//
// A key is dropped if all of its records are lost. If a request has lost only some of its appends, its key stays with
// the others. A retry is then refused, because storing it would repeat those.
//
// A row may end up empty, and a Bloom filter keeps the dropped keys. Lookups and merges allow both.
func Forget(rowKey, value []byte, isLost func(Range) bool) (rest []byte, changed bool, err error) {
	if !holdsKeys(rowKey) {
		return value, false, nil
	}

	var e Entry
	rest = make([]byte, 0, len(value))
	err = forEachKeyInRow(value, func(h Hash, entry []byte) {
		if e.Decode(entry) != nil {
			rest = appendKeyToRow(rest, h, entry)
			return
		}

		// The records that share an entry are in one batch, so they are lost together.
		count := len(e.Ranges)
		e.Ranges = slices.DeleteFunc(e.Ranges, func(r Range) bool {
			r.Count += int32(len(e.Following) / HashLen)
			return isLost(r)
		})

		changed = changed || len(e.Ranges) < count
		if len(e.Ranges) > 0 {
			rest = appendKeyToRow(rest, h, e.Append(nil))
		}
	})
	return rest, changed, err
}
