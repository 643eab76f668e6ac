package keyindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Table is a set of idempotency keys in memory. It has no pointer for each key, so the garbage collector skips it.
// The zero value is empty.
type Table struct {
	set         Set
	keys        []entryLocation // by their numbers in set
	entries     []byte          // encoded, without following hashes, each with its length in front
	bytes       int             // about how many the keys take in a slice
	firstExpiry int64           // no key expires before this arrival time

	scratch Entry
}

// newTable returns a table with room for some keys. It grows beyond that.
func newTable(capacity int) Table {
	return Table{set: NewSet(capacity), keys: make([]entryLocation, 0, capacity)}
}

// tableKeyBytes is about how much memory a key takes in a table.
const tableKeyBytes = 40

// entryLocation says where the entry of a key is.
type entryLocation struct {
	start       uint32 // in entries
	offsetDelta uint32 // how many records after that of the entry the key's own record is
}

// Add adds a key, and those that follow it in its entry. It ignores a malformed entry, which Check reports.
func (t *Table) Add(h Hash, entry []byte) {
	e := &t.scratch
	if e.Decode(entry) != nil {
		return
	}
	if len(t.keys) == 0 || e.At+e.TTL < t.firstExpiry {
		t.firstExpiry = e.At + e.TTL
	}
	key, following := entryLocation{start: uint32(len(t.entries))}, e.Following
	entry, e.Following = entry[:len(entry)-len(following)], nil
	t.entries = row.AppendText(t.entries, entry)
	t.put(&h, key)
	for ; len(following) > 0; following = following[HashLen:] {
		key.offsetDelta++
		t.put((*Hash)(following), key)
	}
	t.bytes += int(key.offsetDelta+1) * (HashLen + len(entry))
}

func (t *Table) put(h *Hash, key entryLocation) {
	if number, added := t.set.Add(h); added {
		t.keys = append(t.keys, key)
	} else {
		t.keys[number] = key
	}
}

// Reset empties the table and keeps its memory.
func (t *Table) Reset() {
	t.set.reset()
	t.keys, t.entries, t.bytes = t.keys[:0], t.entries[:0], 0
}

// Has reports whether the table has a key, even an expired one.
func (t *Table) Has(h Hash) bool { return t.set.indexOf(&h) >= 0 }

// Get returns the entry of a key, or nil.
func (t *Table) Get(h Hash) []byte {
	number := t.set.indexOf(&h)
	if number < 0 {
		return nil
	}
	return t.appendEntry(nil, t.keys[number])
}

// appendEntry appends the entry that a key has on its own.
func (t *Table) appendEntry(b []byte, key entryLocation) []byte {
	entry := (&row.Reader{Rest: t.entries[key.start:]}).Text()
	if key.offsetDelta == 0 {
		return append(b, entry...)
	}
	last := len(entry) - 1 // the offset is the last varint
	for entry[last-1] >= 0x80 {
		last--
	}
	offset, _ := binary.Uvarint(entry[last:])
	return binary.AppendUvarint(append(b, entry[:last]...), offset+uint64(key.offsetDelta))
}

// sortedByHash returns the keys in the order of their hashes. An entry is valid until the next one.
func (t *Table) sortedByHash() iter.Seq2[Hash, []byte] {
	type item struct {
		hash Hash
		key  entryLocation
	}
	// Hashes are spread evenly, so distributing them by their first bits leaves little to sort.
	shift := 32 - bits.Len(uint(len(t.keys)/4))
	bucket := func(h *Hash) uint32 { return binary.BigEndian.Uint32(h[:]) >> shift }
	return func(yield func(Hash, []byte) bool) {
		items, next := make([]item, len(t.keys)), make([]int32, 1<<(32-shift)+1)
		for _, h := range t.set.hashes {
			next[bucket(&h)+1]++
		}
		for i := 1; i < len(next); i++ {
			next[i] += next[i-1]
		}
		for number, h := range t.set.hashes {
			items[next[bucket(&h)]] = item{h, t.keys[number]}
			next[bucket(&h)]++
		}
		var entry []byte
		var start int32
		for _, end := range next[:len(next)-1] {
			slices.SortFunc(items[start:end], func(a, b item) int { return compareHashes(&a.hash, &b.hash) })
			for ; start < end; start++ {
				if entry = t.appendEntry(entry[:0], items[start].key); !yield(items[start].hash, entry) {
					return
				}
			}
		}
	}
}

// compareHashes orders hashes as bbolt orders keys. Their first halves almost always decide.
func compareHashes(a, b *Hash) int {
	if x, y := binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:]); x != y {
		return cmp.Compare(x, y)
	}
	return bytes.Compare(a[:], b[:])
}
