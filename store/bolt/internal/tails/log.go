// Package tails owns the bbolt bucket "tails", and chooses which partitions a checkpoint flushes.
//
// Adding even one record to a partition's own rows, in the buckets "batches" and "history", rewrites two pages. With
// many partitions, a checkpoint therefore appends most new events to "tails" instead, in one row for each partition.
// Those events are the partition's tail. They also stay in memory, so only recovery reads the bucket. To flush a
// partition is to write its whole tail to its own rows, which makes its rows in "tails" obsolete.
//
// A checkpoint gets a [Plan] from the [Log], writes it, and passes it to [Log.Finish] once it is durable. A plan that
// fails is simply dropped. Only one plan may be in use at a time.
//
// Store.mu guards the log. A plan belongs to its checkpoint, and needs no lock. The package never calls the store.
package tails

import (
	"cmp"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
)

const (
	// eventOverheadBytes is the memory that an event takes besides its batch, with the unused capacity of its slice.
	eventOverheadBytes = 200
	// rowOverheadBytes is the memory in which the log tracks a row.
	rowOverheadBytes = 64

	maxBudget = 128 << 20
)

// Limits say when partitions are flushed. Except for Budget, zero selects the default.
type Limits struct {
	// Budget limits both the size of the bucket and the memory of all tails, in bytes.
	Budget int64
	// FewPartitions is the number of partitions up to which a store has no tails.
	FewPartitions int
	// FlushBytes is the size of its batches at which a tail is worth flushing.
	FlushBytes int64
	// MaxFlushes limits the partitions that one checkpoint flushes, because bbolt holds their pages in memory.
	MaxFlushes int
}

// BudgetFor returns the budget of a store with the given limits. A maxStoreBytes of zero means no limit. The share of
// the memory is small because the tails are loaded a second time while a base backup is verified.
func BudgetFor(memoryBytes, maxStoreBytes int64) int64 {
	if maxStoreBytes > 0 {
		return min(maxBudget, memoryBytes/8, maxStoreBytes/8)
	}
	return min(maxBudget, memoryBytes/8)
}

// A Log tracks the rows of the bucket, and the tails that they hold.
type Log struct {
	limits Limits
	rows   []Row            // in key order, and so oldest first
	tails  map[uint64]*tail // by partition uid
	large  map[uint64]bool  // the partitions whose tails have reached Limits.FlushBytes

	used           footprint // without the pinned rows
	obsoleteRows   int
	obsoleteBytes  int64
	nextCheckpoint uint64
	writtenBytes   int64 // of all rows that the log has ever had
	flushes        [Reasons]int64
}

// A footprint is what counts against the budget, in bytes.
type footprint struct{ disk, memory int64 }

func (f footprint) exceeds(limit int64) bool { return max(f.disk, f.memory) > limit }

// A tail describes the events that a partition has saved in the bucket since its last flush.
type tail struct {
	rows, events int
	rowBytes     int64
	batchBytes   int64
	isObsolete   bool // the partition has been flushed or deleted since
	isPinned     bool
}

func (t *tail) memoryBytes() int64 { return t.batchBytes + int64(t.events)*eventOverheadBytes }

// A Row describes a row of the bucket.
type Row struct {
	Key
	// Offsets are those of the records whose bytes the row contains.
	Offsets records.Span

	tail  *tail // nil if the row was already obsolete when it was loaded
	bytes uint32
	page  uint32 // rows with the same value are probably in the same page
}

// IsObsolete reports whether the row can be deleted without a flush.
func (r *Row) IsObsolete() bool { return r.tail == nil || r.tail.isObsolete }

// IsPinned reports whether the row must stay; see [Log.Pin].
func (r *Row) IsPinned() bool { return r.tail != nil && r.tail.isPinned }

func (r *Row) countIn(f *footprint, sign int64) {
	f.disk += sign * int64(r.bytes)
	f.memory += sign * rowOverheadBytes
}

// NewLog returns the log of an empty bucket.
func NewLog(limits Limits) *Log {
	limits.FewPartitions = cmp.Or(limits.FewPartitions, 64)
	limits.FlushBytes = cmp.Or(limits.FlushBytes, 64<<10)
	limits.MaxFlushes = cmp.Or(limits.MaxFlushes, 512)
	return &Log{limits: limits, tails: map[uint64]*tail{}, large: map[uint64]bool{}}
}

// Has reports whether a partition has a tail in the bucket.
func (l *Log) Has(uid uint64) bool { return l.tails[uid] != nil }

// MayKeep reports whether a new event is likely to become part of a tail, in a store with that many partitions.
func (l *Log) MayKeep(e *event.Event, partitions int) bool {
	return partitions > l.limits.FewPartitions && e.Length < l.limits.FlushBytes
}

// Rows returns all rows, oldest first. They are valid until the log changes, and must not be modified.
func (l *Log) Rows() []Row { return l.rows }

// RowsFrom is like Rows, but begins at a key.
func (l *Log) RowsFrom(key Key) []Row {
	i, _ := l.find(key)
	return l.rows[i:]
}

func (l *Log) find(key Key) (index int, found bool) {
	return slices.BinarySearchFunc(l.rows, key, func(r Row, key Key) int { return r.Compare(key) })
}

// add records a new row, which adds the given events to its partition's tail. Without any, the row is obsolete.
func (l *Log) add(r Row, events []event.Event) {
	r.page = uint32(l.writtenBytes / boltfile.PageSize)
	l.writtenBytes += int64(r.bytes)

	if len(events) == 0 {
		l.obsoleteRows++
		l.obsoleteBytes += int64(r.bytes)
	} else {
		r.tail = l.extendTail(r.UID, events)
		r.tail.rowBytes += int64(r.bytes)
	}

	if !r.IsPinned() {
		r.countIn(&l.used, +1)
	}
	l.rows = append(l.rows, r)
}

func (l *Log) extendTail(uid uint64, events []event.Event) *tail {
	t := l.tails[uid]
	if t == nil {
		t = &tail{}
		l.tails[uid] = t
	}

	memoryBefore := t.memoryBytes()
	t.rows++
	t.events += len(events)
	t.batchBytes += event.SizeOfBatches(events)
	if t.isPinned {
		return t
	}

	l.used.memory += t.memoryBytes() - memoryBefore
	if t.batchBytes >= l.limits.FlushBytes {
		l.large[uid] = true
	}
	return t
}

// Drop makes a partition's rows obsolete. Call it when the partition is deleted. Any later plan may delete the rows, so
// its checkpoint must also save the partition's deletion.
func (l *Log) Drop(uid uint64) {
	t := l.tails[uid]
	if t == nil {
		return
	}

	if t.isPinned {
		for i := range l.rows {
			if l.rows[i].tail == t {
				l.rows[i].countIn(&l.used, +1)
			}
		}
	} else {
		l.used.memory -= t.memoryBytes()
	}

	t.isObsolete, t.isPinned = true, false
	l.obsoleteRows += t.rows
	l.obsoleteBytes += t.rowBytes
	delete(l.tails, uid)
	delete(l.large, uid)
}

// Pin keeps all rows of some corrupt partitions, and never flushes them, until they are dropped. It is uncertain which
// of those rows are obsolete, and a flush could hide a gap from the next recovery. Pinned rows do not count against the
// budget, because nothing could make room. Call Pin once, before the first plan.
func (l *Log) Pin(uids map[uint64]bool) {
	for uid := range uids {
		pinned := &tail{isPinned: true}
		if t := l.tails[uid]; t != nil {
			pinned.events = t.events
		}
		l.Drop(uid)
		l.tails[uid] = pinned
	}

	for i := range l.rows {
		if r := &l.rows[i]; uids[r.UID] {
			r.tail = l.tails[r.UID]
			r.tail.rows++
			r.tail.rowBytes += int64(r.bytes)
			r.countIn(&l.used, -1)
			l.obsoleteRows--
			l.obsoleteBytes -= int64(r.bytes)
		}
	}
}

// Finish applies a plan whose transaction has committed.
func (l *Log) Finish(p *Plan) {
	for _, f := range p.flushes {
		l.Drop(f.UID)
		l.flushes[f.Reason]++
	}

	l.removeRows(p.deletions())
	for _, w := range p.written {
		l.add(w.Row, w.events)
	}
	l.nextCheckpoint++
}

// removeRows forgets deleted rows, which must be in key order. They are mostly the oldest ones, so it closes the gaps by
// moving the rows before them.
func (l *Log) removeRows(deleted []deletion) {
	for i, d := range slices.Backward(deleted) {
		l.rows[d.index].countIn(&l.used, -1)
		l.obsoleteBytes -= int64(l.rows[d.index].bytes)

		start := 0
		if i > 0 {
			start = deleted[i-1].index + 1
		}
		copy(l.rows[start+len(deleted)-i:], l.rows[start:d.index])
	}

	clear(l.rows[:len(deleted)])
	l.rows = l.rows[len(deleted):]
	l.obsoleteRows -= len(deleted)
	if len(l.rows) == 0 {
		l.rows = nil
	}
}

// IsOverBudget reports whether checkpoints should run just to flush.
func (l *Log) IsOverBudget() bool { return l.used.exceeds(l.limits.Budget) }

// IsFarOverBudget reports whether appends must stop until flushes have caught up.
func (l *Log) IsFarOverBudget() bool { return l.used.exceeds(l.limits.Budget * 3 / 2) }

// Stats describe a log.
type Stats struct {
	Tails, Rows, ObsoleteRows      int
	DiskBytes, MemoryBytes, Budget int64
	ObsoleteBytes                  int64
	Flushes                        [Reasons]int64
}

// Stats returns the log's sizes and counters.
func (l *Log) Stats() Stats {
	return Stats{
		Tails:         len(l.tails),
		Rows:          len(l.rows),
		ObsoleteRows:  l.obsoleteRows,
		ObsoleteBytes: l.obsoleteBytes,
		DiskBytes:     l.used.disk,
		MemoryBytes:   l.used.memory,
		Budget:        l.limits.Budget,
		Flushes:       l.flushes,
	}
}
