package keyindex

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// sortedSlice is a set of keys that the file has sorted by hash. It is written in one transaction, and deleted in one.
type sortedSlice struct {
	newestFlush  uint64 // the newest one that it has keys from
	filter       bloomFilter
	legacyFilter legacyBloomFilter // instead of filter, if the slice is of format 1 or 2

	number        uint64
	prefix        hashPrefix
	newestKeyTime int64 // when its newest key was stored (ms)
	maxTTL        int64 // the longest time that one of its keys is remembered (ms)
	bytes         int64 // of its keys

	retired    atomic.Bool // whether its rows may have been deleted
	unreadable bool        // whether a merge has failed to read it; only the merger uses this
}

// The byte after the number in the key of a slice's row says what the row contains.
const (
	sliceHeader = 0 // → the description of the slice
	sliceFilter = 1 // position in the filter (4) → a piece of it
	sliceKeys   = 2 // first hash → keys sorted by hash

	sliceRowKeyLen = 1 + 8 + 1 + HashLen // the longest
)

// keyRowPrefix returns what precedes the first hash in the rows that have the slice's keys.
func (sl *sortedSlice) keyRowPrefix() []byte {
	if sl.legacyFilter != nil {
		return encodeRowKey(rowKindLegacySlice, sl.number)
	}
	return encodeRowKey(rowKindSlice, sl.number, sliceKeys)
}

// deleteRows deletes the rows of a slice.
func (sl *sortedSlice) deleteRows(tx *bbolt.Tx) error {
	kinds := []byte{rowKindSlice}
	if sl.legacyFilter != nil {
		kinds = []byte{rowKindLegacySlice, rowKindLegacyFilter}
	}
	rows := row.InKeys.Of(tx)
	var rowKeys [][]byte
	for _, kind := range kinds {
		c, prefix := rows.Cursor(), encodeRowKey(kind, sl.number)
		for k, _ := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, _ = c.Next() {
			rowKeys = append(rowKeys, k)
		}
	}
	for _, k := range rowKeys {
		if err := rows.Delete(k); err != nil {
			return err
		}
	}
	return nil
}

// ttlClass says which lifetimes (ms) may share a slice: those within the same power of two, and all below nine
// minutes. So no key is kept much more than twice as long as it must be.
func ttlClass(ttl int64) int { return bits.Len64(uint64(ttl) >> 19) }

// sliceWriter turns keys into rows, with a slice for each class of lifetimes. It drops keys that have expired.
type sliceWriter struct {
	index *Index
	now   int64

	prefix  hashPrefix // of the first key; all must have the same
	bytes   int        // of all keys
	byClass [64]*unfinishedSlice
}

// unfinishedSlice is a slice that is not complete.
type unfinishedSlice struct {
	*sortedSlice
	count int // of its keys
	rows  []row.Row
}

// newSliceWriter returns a writer of slices for a level of the trie.
func (ix *Index) newSliceWriter(depth int) *sliceWriter {
	return &sliceWriter{index: ix, now: ix.now.Load(), prefix: hashPrefix{depth: depth}}
}

// add adds a key, whose hash must be above all earlier ones.
func (w *sliceWriter) add(h *Hash, entry []byte) {
	var e Entry
	if e.decodeTimes(&row.Reader{Rest: entry}); e.isExpired(w.index.env.Clock, w.now) {
		return
	}
	d := w.byClass[ttlClass(e.TTL)]
	if d == nil {
		w.prefix = hashPrefixAtDepth(h, w.prefix.depth)
		d = &unfinishedSlice{sortedSlice: &sortedSlice{number: w.index.lastSliceNumber.Add(1), prefix: w.prefix}}
		w.byClass[ttlClass(e.TTL)] = d
	}
	if n := len(d.rows); n == 0 || !entryFitsInRow(d.rows[n-1].Value, entry) {
		d.rows = append(d.rows, row.Row{Bucket: row.InKeys, Key: append(d.keyRowPrefix(), h[:]...), Value: make([]byte, 0, maxKeyRowLen+row.SumLen)})
	}
	last := &d.rows[len(d.rows)-1]
	last.Value = appendKey(last.Value, *h, entry)
	d.count++
	d.newestKeyTime, d.maxTTL = max(d.newestKeyTime, e.At), max(d.maxTTL, e.TTL)
	d.bytes += int64(HashLen + len(entry))
	w.bytes += HashLen + len(entry)
}

// finish returns the slices and their rows.
func (w *sliceWriter) finish() (made []*sortedSlice, rows []row.Row) {
	for _, d := range w.byClass {
		if d == nil {
			continue
		}
		d.filter = newBloomFilter(d.count)
		for _, r := range d.rows {
			_ = forEachKeyInRow(r.Value, func(h Hash, _ []byte) { d.filter.blockForHash(&h).add(&h) }) // add has encoded them
		}
		made, rows = append(made, d.sortedSlice), slices.Concat(rows, d.encodeHeaderAndFilter(), d.rows)
	}
	return made, rows
}

// encodeHeaderAndFilter returns the rows that a start loads: the header and the filter.
func (sl *sortedSlice) encodeHeaderAndFilter() []row.Row {
	var header []byte
	for _, n := range []int64{sl.newestKeyTime, sl.maxTTL, sl.bytes, int64(sl.prefix.depth), int64(sl.prefix.bits), int64(len(sl.filter) / blockLen)} {
		header = binary.AppendUvarint(header, uint64(n))
	}
	rows := []row.Row{{Bucket: row.InKeys, Key: encodeRowKey(rowKindSlice, sl.number, sliceHeader), Value: header}}
	at := 0
	for piece := range slices.Chunk(sl.filter, maxKeyRowLen) {
		rows = append(rows, row.Row{Bucket: row.InKeys, Key: sl.filterRowKey(at), Value: piece})
		at += len(piece)
	}
	return rows
}

func (sl *sortedSlice) filterRowKey(byteOffset int) []byte {
	return binary.BigEndian.AppendUint32(encodeRowKey(rowKindSlice, sl.number, sliceFilter), uint32(byteOffset))
}

// sliceCursor reads the keys of a slice in order. What it shows is valid as long as the transaction.
type sliceCursor struct {
	hash    *Hash
	entry   []byte // nil after the last key
	sortKey uint64 // the first half of the hash; the highest number after the last key

	rows   *bbolt.Cursor
	prefix []byte     // of the slice's rows
	rest   row.Reader // of the current row
}

// seek moves to the first key of a slice whose hash is not below h.
func (c *sliceCursor) seek(sl *sortedSlice, h *Hash) error {
	c.prefix = sl.keyRowPrefix()
	k, v := row.SeekBefore(c.rows, slices.Concat(c.prefix, h[:], []byte{0}))
	if !bytes.HasPrefix(k, c.prefix) { // the first hash of the slice is above h
		k, v = c.rows.Seek(c.prefix)
	}
	err := c.startReadingRow(k, v)
	for err == nil && c.entry != nil && compareHashes(c.hash, h) < 0 {
		err = c.next()
	}
	return err
}

// startReadingRow moves to the first key of a row.
func (c *sliceCursor) startReadingRow(k, v []byte) error {
	c.entry, c.sortKey = nil, math.MaxUint64
	if !bytes.HasPrefix(k, c.prefix) {
		return nil
	}
	keys, err := row.Unseal(k, v)
	if err != nil {
		return err
	}
	c.rest = row.Reader{Rest: keys}
	return c.next()
}

func (c *sliceCursor) next() error {
	if len(c.rest.Rest) == 0 {
		return c.startReadingRow(c.rows.Next())
	}
	h, entry := c.rest.Bytes(HashLen), c.rest.Text()
	if c.rest.Failed {
		return row.ErrDamaged
	}
	c.hash, c.entry, c.sortKey = (*Hash)(h), entry, binary.BigEndian.Uint64(h)
	return nil
}
