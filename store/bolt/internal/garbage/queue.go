// Package garbage owns the key ranges that await deletion from the bbolt file.
//
// Deleting a topic or a segment can make millions of rows obsolete, far too many for one transaction. The store
// therefore only adds their range to a [Queue], and later checkpoints delete the rows in portions
// ([List.Collect]). The queue is itself stored in the file, so the deletion continues after a restart.
//
// Store.mu guards the queue. The commit loop adds ranges and checkpoints remove them, so even the commit loop
// needs the lock to read it. A checkpoint works on a copy of the [List], without the lock.
package garbage

import (
	"bytes"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A Queue holds all ranges that await deletion. The zero value is empty.
type Queue struct {
	list List
	next uint64 // the number that the next entry will get

	undeletable List // the ranges at corrupt pages; see SetAside
}

// Load reads the queue from the bbolt file. If some entries are corrupt, it keeps the others and returns an
// error.
func (q *Queue) Load(tx *bbolt.Tx) (err error) {
	q.list, err = Read(tx)
	if n := len(q.list); n > 0 {
		q.next = q.list[n-1].number + 1
	}
	return err
}

// Add queues a range, and adds the row that records it to pending. Checkpoints delete the range when free pages
// are needed, and online compaction deletes the rest.
func (q *Queue) Add(pending *row.Changes, r Range) {
	q.list = append(q.list, Entry{number: q.next, Range: r})
	pending.Set(row.InGarbage, row.UIDKey(q.next), row.Encode(r))
	q.next++
}

// Ranges returns the queued ranges. The caller must not modify them.
func (q *Queue) Ranges() List { return q.list }

// Len returns the number of queued ranges.
func (q *Queue) Len() int { return len(q.list) }

// Bytes returns the approximate space that the rows take that await deletion. It can be much too low for the ranges
// that have not been measured.
func (q *Queue) Bytes() (n int64) {
	for i := range q.list {
		n += max(q.list[i].Bytes, q.list[i].measured.bytes)
	}
	return n
}

// Next returns the number that the next range will get.
func (q *Queue) Next() uint64 { return q.next }

// DeletedBelow reports whether all ranges with a lower number than the given one are gone.
func (q *Queue) DeletedBelow(number uint64) bool {
	return len(q.list) == 0 || q.list[0].number >= number
}

// ReplaceFirst replaces the n oldest ranges with what [List.Collect] has left of them, once that transaction has
// committed, or with the result of [List.Measure].
func (q *Queue) ReplaceFirst(n int, left List) { q.list = append(slices.Clone(left), q.list[n:]...) }

// SetAside records ranges that a corrupt page keeps from being deleted. The caller must leave them out of its next call
// of ReplaceFirst, so that they neither hold up later ranges nor count as free space. They stay queued in the file:
// their rows must not return in a backup or a repair, and the next start tries them again.
func (q *Queue) SetAside(ranges List) { q.undeletable = append(q.undeletable, ranges...) }

// HasSetAside reports whether a range with the same buckets and keys has been set aside.
func (q *Queue) HasSetAside(r Range) bool {
	return slices.ContainsFunc(q.undeletable, func(e Entry) bool {
		return slices.Equal(e.Buckets, r.Buckets) && bytes.Equal(e.From, r.From) && bytes.Equal(e.To, r.To)
	})
}
