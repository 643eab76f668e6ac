// Package scan reads ranges of a bbolt bucket efficiently when they are not in the page cache.
//
// bbolt maps its file with MADV_RANDOM, so a plain cursor waits for the disk once for every 4 KiB. The kernel's own
// read-ahead would not help, because the neighbours of a page in the file mostly belong to other partitions. This
// package instead looks up the coming leaves in the branch pages, and asks the kernel for exactly those.
//
// All of that is only a hint: it never changes what a cursor returns, and does nothing on systems other than Linux.
// The package keeps no state outside a transaction.
package scan

import (
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
)

// maxWindowBytes limits how far a cursor prefetches.
const maxWindowBytes = 4 << 20

// A Cursor is a bbolt cursor that prefetches while it moves forwards. It stays ahead by up to twice the number of
// leaves that it has passed since its last jump. A lookup therefore prefetches nothing, and a scan in one
// transaction also prefetches the start of the same scan's next transaction.
type Cursor struct {
	cursor *bbolt.Cursor
	end    []byte
	file   mapping

	leaf         uintptr // identifies the page that holds the current row
	passedLeaves int     // since the last jump
	leavesAhead  int     // how many leaves have been requested, starting with the current one
	refillAt     int     // the value of leavesAhead at which to request more
}

// NewCursor returns a cursor that prefetches only keys below end, unless that is nil. It may still move past end.
func NewCursor(b *bbolt.Bucket, end []byte) *Cursor {
	return &Cursor{cursor: b.Cursor(), end: end, file: mappingOf(b.Tx())}
}

// First moves to the bucket's first row. Like all moves, it returns a nil key if there is no such row.
func (c *Cursor) First() (k, v []byte) { return c.jumped(c.cursor.First()) }

// Last moves to the bucket's last row.
func (c *Cursor) Last() (k, v []byte) { return c.jumped(c.cursor.Last()) }

// Prev moves to the previous row.
func (c *Cursor) Prev() (k, v []byte) { return c.jumped(c.cursor.Prev()) }

// Seek moves to the first row whose key is at least the given one.
func (c *Cursor) Seek(key []byte) (k, v []byte) { return c.jumped(c.cursor.Seek(key)) }

// SeekBefore moves to the last row whose key is below the given one.
func (c *Cursor) SeekBefore(key []byte) (k, v []byte) {
	if k, _ = c.cursor.Seek(key); k == nil {
		return c.Last()
	}
	return c.Prev()
}

// Next moves to the next row.
func (c *Cursor) Next() (k, v []byte) {
	k, v = c.cursor.Next()
	if leaf, isMapped := c.file.pageOf(k); isMapped && leaf != c.leaf {
		c.leaf = leaf
		c.enterLeaf(k, v)
	}
	return k, v
}

func (c *Cursor) jumped(k, v []byte) (key, value []byte) {
	if leaf, _ := c.file.pageOf(k); leaf != c.leaf {
		c.leaf = leaf
		c.passedLeaves, c.leavesAhead, c.refillAt = 0, 0, 0
	}
	return k, v
}

// enterLeaf requests further leaves once the cursor has passed half of those that it requested last time.
func (c *Cursor) enterLeaf(k, v []byte) {
	// A large value lies in overflow pages, which the branch pages do not list.
	if len(v) > c.file.pageSize() {
		c.file.requestValue(v)
	}

	c.passedLeaves++
	if c.passedLeaves%(releaseEveryBytes/c.file.pageSize()) == 0 {
		boltfile.Release(c.cursor.Bucket().Tx())
	}

	c.leavesAhead = max(c.leavesAhead-1, 0)
	if c.leavesAhead > c.refillAt {
		return
	}

	window := min(2*c.passedLeaves, maxWindowBytes/c.file.pageSize())
	leaves := c.file.leaves(c.cursor.Bucket(), k, c.end, window)
	c.file.advise(leaves[min(c.leavesAhead, len(leaves)):], startReading)
	c.leavesAhead, c.refillAt = window, window/2
}

// Load reads the leaves that hold the keys [from, to) into the page cache, up to about maxBytes of them, and returns
// their size. A nil to means no end.
//
// Unlike a cursor, Load waits for the disk, and does so in a system call. A goroutine that waits in a page fault
// keeps one of Go's processors, so background work that reads a lot would otherwise delay requests.
func Load(b *bbolt.Bucket, from, to []byte, maxBytes int64) int64 {
	file := mappingOf(b.Tx())
	pageSize := int64(file.pageSize())

	leaves := file.leaves(b, from, to, int(maxBytes/pageSize)+1)
	file.advise(leaves, startReading)
	file.advise(leaves, finishReading)
	return int64(len(leaves)) * pageSize
}
