// Package filecopy copies the live rows of a store's bbolt file to a new file, for backups and offline compaction.
//
// While a read transaction is open, bbolt cannot reuse the pages that writers free, so one transaction for a whole
// backup would bloat a busy store. But nearly all bytes are in rows that never change, and that are only added at
// the end of their [Series]. [Copy.Begin] therefore copies the other rows, and notes where each series ends.
// [Copy.Continue] then copies the series up to those ends, in short transactions. The result is the same as that of
// one transaction, provided that the caller lets nobody delete or rewrite rows of a series in between.
//
// A Copy is not safe for concurrent use.
package filecopy

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/garbage"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// bytesPerWrite is how many bytes are written in one transaction. Each transaction is synced, and keeping the syncs
// small prevents long disk stalls for a running server.
const bytesPerWrite = 4 << 20

// Options configure a Copy.
type Options struct {
	// Series lists the rows that are left to Continue, with at most one entry for each bucket.
	Series []Series
	// BytesPerRead is how much one call of Continue copies. Zero means 4 MiB.
	BytesPerRead int64
	// Omit lists rows to leave out, besides those that await deletion.
	Omit []garbage.Range
	// AfterWrite is called with the number of bytes copied so far. If it fails, so does the copy.
	AfterWrite func(copiedBytes int64) error
}

// A Copy is a bbolt file that is being filled with the rows of another.
type Copy struct {
	opts Options
	db   *bbolt.DB

	omitted   [row.Buckets][]garbage.Range // sorted by their start; a range is dropped once the copy has passed it
	remaining []keyRange                   // what Continue has yet to copy

	buffered      []row.Row // these point into the source's memory map, so they must not outlive its transaction
	bufferedBytes int64
	copiedBytes   int64
	checksum      uint64
}

// Create creates the file for a copy. The caller must call Close.
func Create(path string, fileOptions *bbolt.Options, o Options) (*Copy, error) {
	db, err := bbolt.Open(path, 0o600, fileOptions)
	if err != nil {
		return nil, err
	}
	if err := db.Update(row.MakeBuckets); err != nil {
		return nil, errors.Join(err, db.Close())
	}

	o.BytesPerRead = cmp.Or(o.BytesPerRead, bytesPerWrite)
	return &Copy{opts: o, db: db}, nil
}

// Begin copies the rows that belong to no series. The finished copy will have the contents that from sees.
func (c *Copy) Begin(from *bbolt.Tx) error {
	if err := c.listOmittedRanges(from); err != nil {
		return err
	}

	for b := range row.Buckets {
		// An older format lacks some buckets. The copy keeps that format.
		if b == row.InGarbage || b.Of(from) == nil {
			continue
		}
		if err := c.beginBucket(from, b); err != nil {
			return err
		}
		if err := c.flush(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Copy) listOmittedRanges(from *bbolt.Tx) error {
	deletions, err := garbage.Read(from)
	if err != nil {
		return err
	}

	all := slices.Clone(c.opts.Omit)
	for _, e := range deletions {
		all = append(all, e.Range)
	}
	slices.SortFunc(all, func(a, b garbage.Range) int { return bytes.Compare(a.From, b.From) })

	for _, r := range all {
		for _, b := range r.Buckets {
			c.omitted[b] = append(c.omitted[b], r)
		}
	}
	return nil
}

// beginBucket copies a bucket's rows up to its first series.
func (c *Copy) beginBucket(from *bbolt.Tx, b row.Bucket) error {
	i := slices.IndexFunc(c.opts.Series, func(s Series) bool { return s.Bucket == b })

	cursor := b.Cursor(from)
	for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
		if i >= 0 && bytes.Compare(k, c.opts.Series[i].From) >= 0 {
			return c.noteSeries(cursor, k, c.opts.Series[i])
		}
		if err := c.add(b, k, v); err != nil {
			return err
		}
	}
	return nil
}

// add copies a row, unless it is to be left out. The rows of each bucket must be added in key order.
func (c *Copy) add(b row.Bucket, k, v []byte) error {
	if c.isOmitted(b, k) {
		return nil
	}

	c.buffered = append(c.buffered, row.Row{Bucket: b, Key: k, Value: v})
	c.bufferedBytes += int64(len(k) + len(v))
	c.checksum += uint64(row.Sum(k, v))
	if c.bufferedBytes < bytesPerWrite {
		return nil
	}
	return c.flush()
}

func (c *Copy) isOmitted(b row.Bucket, k []byte) bool {
	for len(c.omitted[b]) > 0 && bytes.Compare(c.omitted[b][0].To, k) <= 0 {
		c.omitted[b] = c.omitted[b][1:]
	}
	return len(c.omitted[b]) > 0 && bytes.Compare(k, c.omitted[b][0].From) >= 0
}

// flush writes the buffered rows.
func (c *Copy) flush() error {
	if len(c.buffered) > 0 {
		if err := c.db.Update(c.putBufferedRows); err != nil {
			return err
		}
	}

	c.copiedBytes += c.bufferedBytes
	c.buffered, c.bufferedBytes = c.buffered[:0], 0
	return c.opts.AfterWrite(c.copiedBytes)
}

func (c *Copy) putBufferedRows(tx *bbolt.Tx) error {
	for _, r := range c.buffered {
		b := r.Bucket.Of(tx)
		b.FillPercent = row.Full
		if err := b.Put(r.Key, r.Value); err != nil {
			return err
		}
	}
	return nil
}

// Checksum returns the sum of the checksums of all copied rows.
func (c *Copy) Checksum() uint64 { return c.checksum }

// Edit runs a write transaction on the copy.
func (c *Copy) Edit(edit func(tx *bbolt.Tx) error) error { return c.db.Update(edit) }

// Close closes the copy, and truncates it to the pages in use. Any later truncation, such as an incomplete download,
// then cuts off real data and is detected.
func (c *Copy) Close() error {
	path := c.db.Path()
	var used int64
	errSize := c.db.View(func(tx *bbolt.Tx) error {
		used = tx.Size()
		return nil
	})

	if err := errors.Join(errSize, c.db.Close()); err != nil {
		return err
	}
	return os.Truncate(path, used)
}
