package filecopy

import (
	"bytes"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
)

// ErrKeysOutOfOrder means that a corrupt key was found in a series. A search for a key may then end in the wrong
// place and skip intact rows, so the file can only be copied without [Options.Series].
var ErrKeysOutOfOrder = errors.New("the keys of the store are out of order")

// Series describes the rows of a bucket that never change. Those with the same key prefix form one series, such as
// the batches of one partition. A new row may begin a series or follow its last row, but is never inserted into it.
type Series struct {
	Bucket    row.Bucket
	From      []byte // rows with lower keys belong to no series
	PrefixLen int
}

// A keyRange is the part of a series that has yet to be copied. Both keys exist.
type keyRange struct {
	bucket      row.Bucket
	first, last []byte
	// firstIsCopied is set once the copy has begun. A copy resumes at the last row that it has copied, because
	// only that row's key has been compared with both of its neighbours.
	firstIsCopied bool
}

// noteSeries records the range of each series, from the row with the key first to the end of the bucket.
func (c *Copy) noteSeries(cursor *scan.Cursor, first []byte, s Series) error {
	afterAnySuffix := bytes.Repeat([]byte{0xff}, 64)

	for first != nil {
		if len(first) < s.PrefixLen {
			return ErrKeysOutOfOrder
		}
		prefix := first[:s.PrefixLen:s.PrefixLen]

		last, _ := cursor.SeekBefore(append(prefix, afterAnySuffix...))
		next, _ := cursor.Next()
		endsSeries := bytes.HasPrefix(last, prefix) && bytes.Compare(first, last) <= 0
		if !endsSeries || !isAscending(last, next) {
			return ErrKeysOutOfOrder
		}

		c.remaining = append(c.remaining, keyRange{
			bucket: s.Bucket,
			first:  bytes.Clone(first),
			last:   bytes.Clone(last),
		})
		first = next
	}
	return nil
}

// isAscending reports whether next may follow key. A nil next is the end of the bucket.
func isAscending(key, next []byte) bool { return next == nil || bytes.Compare(key, next) < 0 }

// Done reports whether all rows have been copied. Call it after Begin.
func (c *Copy) Done() bool { return len(c.remaining) == 0 }

// Continue copies the next few rows of the series.
func (c *Copy) Continue(from *bbolt.Tx) error {
	for budget := c.opts.BytesPerRead; budget > 0 && !c.Done(); {
		finished, err := c.continueRange(from, &c.remaining[0], &budget)
		if err != nil {
			return err
		}
		if finished {
			c.remaining = c.remaining[1:]
		}
	}
	return c.flush()
}

// continueRange copies rows until the range is finished or the budget of bytes is spent.
func (c *Copy) continueRange(from *bbolt.Tx, r *keyRange, budget *int64) (finished bool, err error) {
	scan.Load(r.bucket.Of(from), r.first, r.last, *budget)

	cursor := r.bucket.Cursor(from)
	k, v := cursor.Seek(r.first)
	if !bytes.Equal(k, r.first) {
		return false, ErrKeysOutOfOrder
	}
	if r.firstIsCopied {
		k, v = cursor.Next()
	}

	for k != nil && bytes.Compare(k, r.last) <= 0 {
		if err := c.add(r.bucket, k, v); err != nil {
			return false, err
		}
		*budget -= int64(len(k) + len(v))

		copied := k
		k, v = cursor.Next()
		switch {
		case !isAscending(copied, k):
			return false, ErrKeysOutOfOrder
		case bytes.Equal(copied, r.last):
			return true, nil
		case *budget <= 0:
			r.first, r.firstIsCopied = bytes.Clone(copied), true
			return false, nil
		}
	}
	return false, ErrKeysOutOfOrder
}
