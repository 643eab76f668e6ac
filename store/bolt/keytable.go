package bolt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
)

// keyTable is a set of idempotency keys in memory. It has no pointer for each key, so the garbage collector skips it.
// The zero value is empty.
type keyTable struct {
	keys        map[keyHash]tableKey
	entries     []byte // encoded, without following hashes, each with its length in front
	bytes       int    // about how many the keys take in a slice
	firstExpiry int64  // no key expires before this arrival time

	expected int // how many keys there may be in the end; growing a map takes as long as filling it
	scratch  keyEntry
}

// tableKeyBytes is about how much memory a key takes in a table.
const tableKeyBytes = 32

// tableKey says where the entry of a key is.
type tableKey struct {
	start uint32 // in entries
	nth   uint32 // how many records after that of the entry the key's own record is
}

// add adds a key, and those that follow it in its entry. It ignores a malformed entry, which Check reports.
func (t *keyTable) add(h keyHash, entry []byte) {
	e := &t.scratch
	if e.decode(entry) != nil {
		return
	}
	if t.keys == nil {
		t.keys = make(map[keyHash]tableKey, t.expected)
	}
	if len(t.keys) == 0 || e.at+e.ttl < t.firstExpiry {
		t.firstExpiry = e.at + e.ttl
	}
	key, following := tableKey{start: uint32(len(t.entries))}, e.following
	entry, e.following = entry[:len(entry)-len(following)], nil
	t.entries = appendText(t.entries, entry)
	t.keys[h] = key
	for ; len(following) > 0; following = following[hashLen:] {
		key.nth++
		t.keys[keyHash(following)] = key
	}
	t.bytes += int(key.nth+1) * (hashLen + len(entry))
}

// reset empties the table and keeps its memory, unless that is much: clearing a map takes as long as it once was.
func (t *keyTable) reset() {
	const most = 1 << 13
	if len(t.keys) > most {
		t.keys = nil
	}
	clear(t.keys)
	t.entries, t.bytes = t.entries[:0], 0
}

func (t *keyTable) has(h keyHash) bool {
	_, ok := t.keys[h]
	return ok
}

// get returns the entry of a key, or nil. The caller must not change it.
func (t *keyTable) get(h keyHash) []byte {
	key, ok := t.keys[h]
	if !ok {
		return nil
	}
	return t.appendEntry(nil, key)
}

// appendEntry appends the entry that a key has on its own.
func (t *keyTable) appendEntry(b []byte, key tableKey) []byte {
	entry := (&reader{rest: t.entries[key.start:]}).text()
	if key.nth == 0 {
		return append(b, entry...)
	}
	last := len(entry) - 1 // the offset is the last varint
	for entry[last-1] >= 0x80 {
		last--
	}
	offset, _ := binary.Uvarint(entry[last:])
	return binary.AppendUvarint(append(b, entry[:last]...), offset+uint64(key.nth))
}

// sorted returns the keys in the order of their hashes. An entry is valid until the next one.
func (t *keyTable) sorted() iter.Seq2[keyHash, []byte] {
	type item struct {
		hash keyHash
		key  tableKey
	}
	// Hashes are spread evenly, so distributing them by their first bits leaves little to sort.
	shift := 32 - bits.Len(uint(len(t.keys)/4))
	bucket := func(h *keyHash) uint32 { return binary.BigEndian.Uint32(h[:]) >> shift }
	return func(yield func(keyHash, []byte) bool) {
		items, next := make([]item, len(t.keys)), make([]int32, 1<<(32-shift)+1)
		for h := range t.keys {
			next[bucket(&h)+1]++
		}
		for i := 1; i < len(next); i++ {
			next[i] += next[i-1]
		}
		for h, key := range t.keys {
			items[next[bucket(&h)]] = item{h, key}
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
func compareHashes(a, b *keyHash) int {
	if x, y := binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:]); x != y {
		return cmp.Compare(x, y)
	}
	return bytes.Compare(a[:], b[:])
}
