package keyindex

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// FuzzKeyEntry: whatever entry a table takes, each of its keys comes out in order, with an entry of its own record.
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
			nth := e.Ranges[0].Offset - all.Ranges[0].Offset
			if bytes.Compare(last, h[:]) >= 0 || e.At != all.At || e.TTL != all.TTL || len(e.Following) > 0 || Hash(hashes[nth*HashLen:]) != h {
				t.Errorf("after %x, %x has %+v", last, h, e)
			}
			last = h[:]
		}
	})
}

// TestFilter: it has all of its keys, and few others.
func TestFilter(t *testing.T) {
	t.Parallel()
	const keys = 20_000
	f, scope, others := newBloomFilter(keys), NewScope("", "topic"), 0
	for n := range 2 * keys {
		h := scope.Hash(strconv.Itoa(n))
		switch block := f.blockForHash(&h); {
		case n < keys:
			if block.add(&h); !block.mayContain(&h) {
				t.Fatalf("it lacks key %d", n)
			}
		case block.mayContain(&h):
			others++
		}
	}
	if others > keys/500 {
		t.Errorf("%d of %d other keys pass", others, keys)
	}
}

// TestHashSet compares it with a map while it grows and is reset, with hashes of which many have the same tag.
func TestHashSet(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(40, 3))
	var set Set
	for _, adds := range []int{5000, 3, 0, 100, 100} {
		numbers := map[Hash]int{}
		for range adds {
			h := Hash{0: byte(rnd.IntN(4)), 8: byte(rnd.IntN(256)), 15: byte(rnd.IntN(4))}
			want, known := numbers[h]
			if !known {
				want, numbers[h] = -1, len(numbers)
			}
			found := set.indexOf(&h)
			if number, added := set.Add(&h); found != want || number != numbers[h] || added == known {
				t.Fatalf("%x: found %d, then %d, %v; want %d, then %d", h, found, number, added, want, numbers[h])
			}
		}
		set.reset()
	}
}
