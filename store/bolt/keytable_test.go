package bolt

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
	f.Add((&keyEntry{at: 1, ttl: 2, ranges: []keyRange{{3, 4, 5}, {6, 7, 8}}}).append(nil))
	f.Add((&keyEntry{at: 1, ttl: 2, ranges: []keyRange{{300, 127, 1}}, ofRecord: true, following: following[:]}).append(nil))
	f.Fuzz(func(t *testing.T, entry []byte) {
		var table keyTable
		var all keyEntry
		table.add(keyHash{}, entry)
		if all.decode(entry) != nil {
			return
		}
		hashes := slices.Concat(make([]byte, hashLen), all.following)
		var last []byte
		for h, own := range table.sorted() {
			var e keyEntry
			if e.decode(own) != nil { // its offset is beyond the highest
				continue
			}
			nth := e.ranges[0].offset - all.ranges[0].offset
			if bytes.Compare(last, h[:]) >= 0 || e.at != all.at || e.ttl != all.ttl || len(e.following) > 0 || keyHash(hashes[nth*hashLen:]) != h {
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
	f, scope, others := newFilter(keys), newKeyScope("", "topic"), 0
	for n := range 2 * keys {
		h := scope.hash(strconv.Itoa(n))
		switch block := f.block(&h); {
		case n < keys:
			if block.add(&h); !block.has(&h) {
				t.Fatalf("it lacks key %d", n)
			}
		case block.has(&h):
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
	var set hashSet
	for _, adds := range []int{5000, 3, 0, 100, 100} {
		numbers := map[keyHash]int{}
		for range adds {
			h := keyHash{0: byte(rnd.IntN(4)), 8: byte(rnd.IntN(256)), 15: byte(rnd.IntN(4))}
			want, known := numbers[h]
			if !known {
				want, numbers[h] = -1, len(numbers)
			}
			found := set.find(&h)
			if number, added := set.add(&h); found != want || number != numbers[h] || added == known {
				t.Fatalf("%x: found %d, then %d, %v; want %d, then %d", h, found, number, added, want, numbers[h])
			}
		}
		set.reset()
	}
}
