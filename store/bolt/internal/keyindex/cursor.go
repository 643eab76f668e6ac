package keyindex

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
)

// sortedRunCursor iterates over the keys of a sorted run in hash order. Its hash and entry are valid until the
// bbolt transaction ends.
//
// It also verifies the rows at which the run seems to begin and end. A corrupt row key would otherwise look like such a
// boundary: a lookup would take a retry for a new request, and a merge would drop the rest of the run.
type sortedRunCursor struct {
	hash    *Hash
	entry   []byte // the current key's encoded entry, or nil when the cursor is exhausted
	sortKey uint64 // the first 8 bytes of the current hash, or MaxUint64 when the cursor is exhausted

	rows      *scan.Cursor
	isMending bool // whether runs may have lost their headers and Bloom filters

	run    *sortedRun
	prefix []byte     // bbolt key prefix of the rows being iterated
	rowKey []byte     // bbolt key of the current row
	rest   row.Reader // unread part of the current row
}

// seek moves the cursor to the first key in run whose hash is at least h.
func (c *sortedRunCursor) seek(run *sortedRun, h *Hash) error {
	c.run, c.prefix = run, run.dataRowPrefix()
	c.rowKey = c.prefix

	afterHash := slices.Concat(c.prefix, h[:], []byte{0})
	k, v := c.rows.SeekBefore(afterHash)
	switch {
	case bytes.Compare(k, afterHash) >= 0:
		return row.ErrDamaged
	case bytes.HasPrefix(k, c.prefix):
	case !c.mayPrecedeKeys(k, v):
		return row.ErrDamaged
	case k == nil:
		k, v = c.rows.Seek(c.prefix)
	default: // h sorts before all keys of the run, so start at its first row
		k, v = c.rows.Next()
	}

	err := c.startReadingRow(k, v)
	for err == nil && c.entry != nil && compareHashes(c.hash, h) < 0 {
		err = c.next()
	}
	return err
}

// knowsNeighbours reports whether the run's keys must lie between its Bloom filter and the header of the next run. That
// exposes a page whose last write the disk has lost, and whose rows are intact but belong elsewhere.
func (c *sortedRunCursor) knowsNeighbours() bool { return c.run.legacyFilter == nil && !c.isMending }

// mayPrecedeKeys reports whether a row can be the last one before the run's keys. A nil k is the bucket's edge.
func (c *sortedRunCursor) mayPrecedeKeys(k, v []byte) bool {
	if c.knowsNeighbours() && !bytes.HasPrefix(k, encodeRowKey(rowKindRun, c.run.number, runRowFilter)) {
		return false
	}
	return k == nil || row.IsIntact(k, v)
}

func isRunHeaderKey(k []byte) bool {
	return len(k) == runRowKeyLen-HashLen && k[0] == rowKindRun && k[len(k)-1] == runRowHeader
}

// startReadingRow moves the cursor to the first key in the bbolt row (k, v). If the row is not part of the
// sorted run, the cursor is exhausted.
func (c *sortedRunCursor) startReadingRow(k, v []byte) error {
	c.entry, c.sortKey = nil, math.MaxUint64
	if k == nil {
		return nil
	}

	keys, err := row.Unseal(k, v)
	switch {
	case err != nil || bytes.Compare(k, c.rowKey) <= 0:
		return row.ErrDamaged
	case bytes.HasPrefix(k, c.prefix):
		c.rowKey, c.rest = k, row.Reader{Rest: keys}
		return c.next()
	case c.knowsNeighbours() && !isRunHeaderKey(k):
		return row.ErrDamaged
	}
	return nil
}

func (c *sortedRunCursor) next() error {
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
