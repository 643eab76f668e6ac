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

// Table is a memtable, which maps idempotency key hashes to their entries. It holds no per-key pointers, so the
// garbage collector does not have to scan it. The zero value is empty.
type Table struct {
	set         Set
	keys        []entryLocation // where each key's entry is, indexed by the key's insertion order in set
	entries     []byte          // the encoded entries of all keys, each prefixed with its length
	bytes       int             // approximate size of the keys once they are flushed to disk
	firstExpiry int64           // no key in the table expires before this time (Unix ms)

	hasManyDeletedKeys bool // see [Index.NoticeDeletions]

	scratch Entry
}

// newMemtable returns a table with an initial capacity for the given number of keys. The table grows as needed.
func newMemtable(capacity int) Table {
	return Table{set: NewSet(capacity), keys: make([]entryLocation, 0, capacity)}
}

// tableKeyBytes is about how much memory a key takes in a table.
const tableKeyBytes = 40

// entryLocation locates a key's entry in a Table. The keys of consecutive records may share one entry.
type entryLocation struct {
	start       uint32 // byte offset in Table.entries
	offsetDelta uint32 // if consecutive records share the entry, the index of this key's record among them
}

// Add inserts a key, along with the keys of subsequent records that the entry lists in [Entry.Following]. It
// ignores a malformed entry, which [Index.Check] reports.
func (t *Table) Add(h Hash, entry []byte) {
	e := &t.scratch
	if e.Decode(entry) != nil {
		return
	}

	if len(t.keys) == 0 || e.At+e.TTL < t.firstExpiry {
		t.firstExpiry = e.At + e.TTL
	}

	key := entryLocation{start: uint32(len(t.entries))}
	following := e.Following
	entry = entry[:len(entry)-len(following)]
	e.Following = nil
	t.entries = row.AppendText(t.entries, entry)

	t.put(&h, key)
	for ; len(following) > 0; following = following[HashLen:] {
		key.offsetDelta++
		t.put((*Hash)(following), key)
	}
	t.bytes += int(key.offsetDelta+1) * (HashLen + len(entry))
}

func (t *Table) put(h *Hash, location entryLocation) {
	if number, added := t.set.Add(h); added {
		t.keys = append(t.keys, location)
	} else {
		t.keys[number] = location
	}
}

// Reset empties the table for reuse.
func (t *Table) Reset() {
	t.set.reset()
	t.keys, t.entries, t.bytes = t.keys[:0], t.entries[:0], 0
}

// Get returns the entry of a key, or nil.
func (t *Table) Get(h Hash) []byte {
	number := t.set.indexOf(&h)
	if number < 0 {
		return nil
	}
	return t.appendEncodedEntry(nil, t.keys[number])
}

// appendEncodedEntry appends a key's entry to b. Consecutive records may share one stored entry, which holds
// the first record's offset, so the offset in the copy is adjusted to this key's record.
func (t *Table) appendEncodedEntry(b []byte, location entryLocation) []byte {
	entry := (&row.Reader{Rest: t.entries[location.start:]}).Text()
	if location.offsetDelta == 0 {
		return append(b, entry...)
	}

	// Scan backwards to the start of the entry's last varint, which is the record offset.
	last := len(entry) - 1
	for entry[last-1] >= 0x80 {
		last--
	}
	offset, _ := binary.Uvarint(entry[last:])
	return binary.AppendUvarint(append(b, entry[:last]...), offset+uint64(location.offsetDelta))
}

// sortedByHash iterates over the keys and their entries in hash order. Each entry is valid only until the next
// iteration.
func (t *Table) sortedByHash() iter.Seq2[Hash, []byte] {
	type hashAndLocation struct {
		hash Hash
		key  entryLocation
	}

	// This is a bucket sort. Hashes are uniformly distributed, so bucketing them by their leading bits leaves
	// only a few to sort per bucket.
	shift := 32 - bits.Len(uint(len(t.keys)/4))
	bucket := func(h *Hash) uint32 { return binary.BigEndian.Uint32(h[:]) >> shift }

	return func(yield func(Hash, []byte) bool) {
		items := make([]hashAndLocation, len(t.keys))
		next := make([]int32, 1<<(32-shift)+1)
		for _, h := range t.set.hashes {
			next[bucket(&h)+1]++
		}
		for i := 1; i < len(next); i++ {
			next[i] += next[i-1]
		}
		for number, h := range t.set.hashes {
			items[next[bucket(&h)]] = hashAndLocation{h, t.keys[number]}
			next[bucket(&h)]++
		}

		var entry []byte
		var start int32
		for _, end := range next[:len(next)-1] {
			slices.SortFunc(items[start:end], func(a, b hashAndLocation) int { return compareHashes(&a.hash, &b.hash) })
			for ; start < end; start++ {
				entry = t.appendEncodedEntry(entry[:0], items[start].key)
				if !yield(items[start].hash, entry) {
					return
				}
			}
		}
	}
}

// compareHashes compares hashes bytewise, as bbolt compares keys. As a fast path it compares the first 8 bytes
// as integers, since they almost always differ.
func compareHashes(a, b *Hash) int {
	if x, y := binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:]); x != y {
		return cmp.Compare(x, y)
	}
	return bytes.Compare(a[:], b[:])
}
