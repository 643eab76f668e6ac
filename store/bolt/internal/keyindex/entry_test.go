package keyindex

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"
)

// FuzzKeyEntry checks that a table returns the keys of any valid entry in order, each with an entry for its own record.
func FuzzKeyEntry(f *testing.F) {
	following := sha256.Sum256(nil)
	f.Add((&Entry{At: 1, TTL: 2, Ranges: []Range{{3, 4, 5}, {6, 7, 8}}}).Append(nil))
	f.Add((&Entry{At: 1, TTL: 2, Ranges: []Range{{300, 127, 1}}, OfRecord: true, Following: following[:]}).Append(nil))

	f.Fuzz(func(t *testing.T, entry []byte) {
		var table Table
		var all Entry
		table.Add(Hash{}, entry)
		if all.Decode(entry) != nil {
			return
		}

		hashes := slices.Concat(make([]byte, HashLen), all.Following)
		var last []byte
		for h, own := range table.sortedByHash() {
			var e Entry
			if e.Decode(own) != nil { // its offset is beyond the highest
				continue
			}

			if bytes.Compare(last, h[:]) >= 0 {
				t.Errorf("the hash %x follows %x, want ascending order", h, last)
			}
			if e.At != all.At || e.TTL != all.TTL || len(e.Following) > 0 {
				t.Errorf("%x has the entry %+v, want the times of %+v and no following keys", h, e, all)
			}
			nth := e.Ranges[0].Offset - all.Ranges[0].Offset
			if want := Hash(hashes[nth*HashLen:]); h != want {
				t.Errorf("record %d has the hash %x, want %x", nth, h, want)
			}
			last = h[:]
		}
	})
}
