package keyindex

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/journal"
)

// The merger deletes the slices that have expired, and merges the others. It changes nothing that a client can see, so it
// needs neither the journal nor the committer, and a follower has one of its own. Each of its transactions writes or
// deletes whole slices, so a checkpoint waits for it only briefly. It writes the new slices first. After a crash, some
// keys are therefore in two slices, until they meet in a later merge.

// merger is the state of the goroutine that tends the slices.
type merger struct {
	retired   []*slice // that are in the file, but no longer in the trie
	notBefore int64    // the arrival time until which merges pause because the disk was full
}

// mergePause is how long merges pause after the disk had no room for one (ms).
const mergePause = 60 * 1000

// Tend deletes and merges slices until nothing is left to do, or ctx ends.
func (k *Index) Tend(ctx context.Context) {
	for more := true; k.dropSlices(ctx) == nil && more && ctx.Err() == nil; {
		more = k.mergeNext(ctx)
	}
}

// dropSlices retires the slices whose last key has expired, and deletes all retired ones.
func (k *Index) dropSlices(ctx context.Context) error {
	now := k.now.Load()
	var expired []*slice
	for _, sl := range k.trie.Load().all {
		if last := (Entry{At: sl.latest, TTL: sl.ttl}); last.expired(k.env.Clock, now) {
			expired = append(expired, sl)
		}
	}
	if len(expired) > 0 {
		k.replace(expired, nil)
	}
	for m := &k.merger; len(m.retired) > 0; {
		some := m.retired[:min(len(m.retired), fanOut)]
		if err := k.deleteSlices(some); errors.Is(err, boltfile.ErrUnreadable) {
			k.env.Log.ErrorContext(ctx, "old idempotency keys stay in the file, because a page is damaged; oncelog check tells more", slog.Any("error", err))
		} else if err != nil {
			return err
		}
		m.retired = slices.Delete(m.retired, 0, len(some))
		if err := ctx.Err(); err != nil { // not before: what a merge has left would be in the file twice
			return err
		}
	}
	return nil
}

// replace puts slices that the file has into the trie, and retires others.
func (k *Index) replace(old, fresh []*slice) {
	k.changeTrie(func(t *sliceTrie) *sliceTrie { return t.withReplaced(old, fresh) })
	for _, sl := range old {
		sl.retired.Store(true)
	}
	k.merger.retired = append(k.merger.retired, old...)
}

func (k *Index) deleteSlices(all []*slice) error {
	return k.env.Transact(func(tx *bbolt.Tx) error {
		for _, sl := range all {
			if err := sl.delete(tx); err != nil {
				return err
			}
		}
		boltfile.Release(tx) // or the process would seem to hold all keys that it has ever merged
		return nil
	})
}

// mergeNext does the most urgent merge, and reports whether it is worth looking for another.
func (k *Index) mergeNext(ctx context.Context) bool {
	now := k.now.Load()
	m := k.planMerge(now)
	if m == nil || now < k.merger.notBefore || k.env.FreeBytes() < 2*m.bytes { // the rest of the space is for records
		return false
	}
	made, err := k.writeMerged(ctx, m)
	if err == nil {
		k.replace(m.inputs, made)
	} else {
		k.merger.retired = append(k.merger.retired, made...)
	}
	switch {
	case errors.Is(err, journal.ErrNoSpace):
		k.merger.notBefore = now + mergePause
	case err != nil && ctx.Err() == nil && k.env.Failed() == nil:
		k.env.Log.ErrorContext(ctx, "stored idempotency keys cannot be read, so they are not merged; oncelog check tells more", slog.Any("error", err))
		for _, sl := range m.inputs {
			sl.unreadable = true
		}
	}
	return err == nil
}

// merge is slices of one node that become others.
type merge struct {
	inputs []*slice
	bytes  int64 // of their keys
	depth  int   // of the new slices
}

// planMerge finds the node with the most slices of one class of lifetimes, if they are enough, and takes the oldest.
// Slices of formats 1 and 2 have all lifetimes, and are always merged.
func (k *Index) planMerge(now int64) *merge {
	type kind struct {
		prefix hashPrefix
		class  int
	}
	const oldFormat = -1
	alike := map[kind][]*slice{}
	var most []*slice
	for _, sl := range k.trie.Load().all {
		of, enough := kind{sl.prefix, lifetimeClass(sl.ttl)}, fanOut
		switch {
		case sl.unreadable || sl.prefix.depth == mostDepth:
			continue
		case sl.oldFilter != nil:
			of.class, enough = oldFormat, 1
		case k.env.Clock.Age(sl.latest, now) > sl.ttl/2:
			continue // merged with newer keys, it would stay much longer
		}
		if alike[of] = append(alike[of], sl); len(alike[of]) >= enough && len(alike[of]) > len(most) {
			most = alike[of]
		}
	}
	if most == nil {
		return nil
	}
	slices.SortFunc(most, func(a, b *slice) int { return cmp.Compare(a.latest, b.latest) })
	m := &merge{inputs: most[:min(len(most), fanOut)], depth: most[0].prefix.depth}
	for _, sl := range m.inputs {
		m.bytes += sl.bytes
	}
	if m.bytes > k.mostSliceBytes() { // small ones become one slice in the same node
		m.depth++
	}
	return m
}

// mostSliceBytes limits the slices that a merge writes.
func (k *Index) mostSliceBytes() int64 { return 2 * int64(k.env.FlushBytes) }

// writeMerged writes the new slices of a merge, those of one node at a time. It returns those that it has written, even
// with an error.
func (k *Index) writeMerged(ctx context.Context, m *merge) (written []*slice, err error) {
	for from := new(Hash); from != nil; {
		w := k.newSliceWriter(m.depth)
		err := k.env.View(func(tx *bbolt.Tx) (err error) {
			from, err = m.read(tx, from, w, k.mostSliceBytes())
			return err
		})
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return written, err
		}
		made, rows := w.finish()
		err = k.env.Transact(func(tx *bbolt.Tx) error {
			row.InKeys.Of(tx).FillPercent = row.Full
			return row.Put(tx, rows)
		})
		if err != nil {
			return written, err
		}
		written = append(written, made...)
	}
	return written, nil
}

// read gives the keys of the inputs to a writer, from a hash on, until they belong to another node or are more than
// mostBytes. It returns the hash to go on with, or nil at the end.
func (m *merge) read(tx *bbolt.Tx, from *Hash, w *sliceWriter, mostBytes int64) (*Hash, error) {
	cursors := make([]sliceCursor, len(m.inputs))
	for i, sl := range m.inputs {
		cursors[i].rows = row.InKeys.Of(tx).Cursor()
		if err := cursors[i].seek(sl, from); err != nil {
			return nil, err
		}
	}
	var last *Hash
	for {
		c := lowest(cursors)
		switch {
		case c == nil:
			return nil, nil //nolint:nilnil // the end
		case last != nil && *last == *c.hash: // an older entry of the same key
		case w.bytes > 0 && prefixOf(c.hash, m.depth) != w.prefix, int64(w.bytes) > mostBytes:
			return new(*c.hash), nil
		default:
			w.add(c.hash, c.entry)
			last = c.hash
		}
		if err := c.next(); err != nil {
			return nil, err
		}
	}
}

// lowest returns the cursor with the lowest hash, and among those the one with the newest entry. It returns nil if all
// are at their ends.
func lowest(cursors []sliceCursor) (best *sliceCursor) {
	least := uint64(math.MaxUint64)
	for i := range cursors { // without branches, which the processor could not predict
		least = min(least, cursors[i].order)
	}
	for i := range cursors {
		c := &cursors[i]
		if c.order != least || c.entry == nil {
			continue
		}
		if best == nil {
			best = c
		} else if order := compareHashes(c.hash, best.hash); order < 0 || order == 0 && storedAt(c.entry) > storedAt(best.entry) {
			best = c
		}
	}
	return best
}

func storedAt(entry []byte) int64 {
	var e Entry
	e.decodeTimes(&row.Reader{Rest: entry})
	return e.At
}
