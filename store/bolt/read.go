package bolt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A batch is among the recent events of its partition, in the file, or in both. Readers find all of them
// because they get the recent events before they begin their transaction, and a batch leaves memory only
// after the file has it.

// Read returns batches from an offset on; see [store.Engine]. It copies the bytes in a short transaction
// and verifies them afterwards.
func (s *Store) Read(_ context.Context, r store.Read) (store.Records, error) {
	w, err := s.walk(r.Partition, r.Offset)
	if err != nil {
		return store.Records{}, err
	}
	return w.readOrRestart(&r)
}

// readOrRestart reads, and begins again if an erasure or a trim has overtaken it.
func (w *walk) readOrRestart(r *store.Read) (store.Records, error) {
	for {
		out, err := w.read(r)
		if store.CodeOf(err) != store.CodeRecordsDamaged || !w.outdated() {
			return out, err
		}
		if w, err = w.s.walk(r.Partition, r.Offset); err != nil {
			return store.Records{}, err
		}
	}
}

func (w *walk) read(r *store.Read) (store.Records, error) {
	out := store.Records{Bounds: w.bounds}
	w.next, w.limit = w.removed.NextRecord(r.Offset), r.MaxRecords
	if w.next < w.bounds.HighWatermark {
		out.Buffer = r.Buffer[:0]
		err := w.collect(r, &out)
		if w.s.packs.Put(w.pack); w.pack != nil && len(out.Buffer) >= records.RunBytes {
			w.s.packs.ReadAhead(w.pack, w.s.view)
		}
		if err = cmp.Or(w.verify(&out), err); err != nil && len(out.Batches) == 0 {
			return store.Records{}, err // otherwise the next read starts with it and fails
		}
	}
	if end := out.End(r.Offset); w.bounds.Holes && w.removed.NextRecord(end) > end {
		out.Next = w.removed.NextRecord(end)
	}
	return out, nil
}

// collect adds batches to a result until it reaches the limits of a read. Their bytes go to its buffer.
func (w *walk) collect(r *store.Read, out *store.Records) error {
	count := 0
	return w.each(true, func(e *event, parts []records.Part) bool {
		erased := e.count - int32(w.removed.Count(e.span()))
		for _, p := range parts {
			if p.To <= r.Offset {
				continue
			}
			if len(out.Batches) > 0 && (count >= r.MaxRecords || len(out.Buffer)+len(p.Bytes) > r.MaxBytes) {
				return false
			}
			h := e.header()
			if erased > 0 {
				h = h.Part(p.From, p.Bytes, erased)
			}
			out.Buffer = append(out.Buffer, p.Bytes...)
			out.Batches = append(out.Batches, store.StoredBatch{BatchHeader: h})
			count += int(p.To - max(p.From, r.Offset))
		}
		return count < r.MaxRecords // so that the next pack is not unpacked in vain
	})
}

// verify gives the batches of a result their bytes. It ends the result before the first one that is damaged.
func (w *walk) verify(out *store.Records) error {
	at := 0
	for i := range out.Batches {
		b := &out.Batches[i]
		end := at + int(b.BatchHeader.Bytes)
		b.Bytes = out.Buffer[at:end:end]
		at = end
		if err := batch.Verify(b.Bytes, b.Count()); err != nil {
			out.Batches = out.Batches[:i]
			return w.damaged(fmt.Errorf("batch at offset %d: %w", b.BaseOffset, err))
		}
	}
	return nil
}

// Headers returns batch headers; see [store.Partitions].
func (s *Store) Headers(_ context.Context, p store.Partition, offset int64, limit int) ([]store.BatchHeader, error) {
	w, err := s.walk(p, offset)
	if err != nil || offset == w.bounds.HighWatermark {
		return nil, err
	}
	var out []store.BatchHeader
	err = w.each(false, func(e *event, _ []records.Part) bool {
		h := e.header()
		if h.Erased = e.count - int32(w.removed.Count(e.span())); h.Erased > 0 {
			h.CRC = 0
		}
		out = append(out, h)
		return len(out) < limit
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// walk visits the batches of a partition, starting with the one that contains an offset.
type walk struct {
	s       *Store
	p       *partition
	offset  int64
	limit   int // how many records are wanted
	bounds  store.Bounds
	recent  []event
	removed records.Holes
	next    int64         // the offset that comes next
	pack    *records.Pack // the last one that it has read from, or nil
}

func (s *Store) walk(name store.Partition, offset int64) (*walk, error) {
	p, err := s.look(name)
	if err != nil {
		return nil, err
	}
	defer s.mu.RUnlock()
	w := &walk{s: s, p: p, offset: offset, bounds: s.boundsOf(p), recent: p.recent, removed: p.removed(), next: offset}
	if p.damaged != nil && offset >= w.bounds.HighWatermark {
		return nil, p.damaged
	}
	if err := w.bounds.Check(offset); err != nil {
		return nil, err
	}
	return w, nil
}

// each calls visit for each batch until it returns false. If bodies is true, it skips holes, and visit gets what is left
// of the batch within the limit, which is valid until it returns.
func (w *walk) each(bodies bool, visit func(e *event, parts []records.Part) (more bool)) error {
	show := func(e *event, parts []records.Part) error {
		if e.offset > w.next || e.lastOffset() < w.next {
			return fmt.Errorf("batch at offset %d: the one before it is missing", e.offset)
		}
		if w.next = e.next(); bodies {
			w.next = w.removed.NextRecord(w.next)
		}
		if !visit(e, parts) {
			return errEnough
		}
		return nil
	}
	first := w.bounds.HighWatermark // of the recent batches
	if i := slices.IndexFunc(w.recent, func(e event) bool { return e.kind == eventBatch }); i >= 0 {
		first = w.recent[i].offset
	}
	var err error
	if w.next < first {
		err = w.s.view(func(tx *bbolt.Tx) error { return w.eachStored(tx, first, bodies, show) })
	}
	if err == nil {
		err = w.eachRecent(bodies, show)
	}
	if err == nil && w.next < w.bounds.HighWatermark {
		err = fmt.Errorf("the batch of offset %d is missing", w.next)
	}
	switch {
	case err == nil || errors.Is(err, errEnough):
		return nil
	case errors.Is(err, berrors.ErrDatabaseNotOpen):
		return errDraining()
	}
	return w.damaged(err)
}

// page returns the offsets of a batch that the walk can need.
func (w *walk) page(e *event) records.Span { return w.removed.Page(e.span(), w.offset, w.limit) }

// errEnough ends a walk.
var errEnough = errors.New("enough")

// eachStored is like each, for the batches in the file that are below an offset.
func (w *walk) eachStored(tx *bbolt.Tx, below int64, bodies bool, show func(e *event, parts []records.Part) error) error {
	history, rows := row.InHistory.Of(tx).Cursor(), records.NewCursor(tx, w.p.uid, &w.s.packs)
	defer func() { w.pack = rows.LastPack() }()
	var e event // one for all
	for k, v := seekBatch(history, w.p.uid, w.next); w.next < below; {
		if !row.HasUID(k, w.p.uid) {
			return fmt.Errorf("the batch of offset %d is missing", w.next)
		}
		var err error
		if e, err = decodeEvent(k, v); err != nil {
			return fmt.Errorf("batch at offset %d: %w", row.OffsetOf(k), err)
		}
		if e.kind == eventBatch {
			var parts []records.Part
			if bodies {
				if parts, err = rows.Parts(e.stored(), w.removed, w.page(&e)); err != nil {
					return fmt.Errorf("batch at offset %d: %w", e.offset, err)
				}
			}
			if err := show(&e, parts); err != nil {
				return err
			}
		}
		if e.kind == eventBatch && w.next > e.next() { // holes follow, and there may be millions
			k, v = seekBatch(history, w.p.uid, w.next)
		} else {
			k, v = history.Next()
		}
	}
	return nil
}

// eachRecent is like each, for the batches in memory.
func (w *walk) eachRecent(bodies bool, show func(e *event, parts []records.Part) error) (err error) {
	var whole [1]records.Part
	from := sort.Search(len(w.recent), func(i int) bool { return w.recent[i].next() > w.next })
	for i := from; i < len(w.recent) && err == nil; i++ {
		e := &w.recent[i]
		if e.kind != eventBatch || e.next() <= w.next {
			continue
		}
		var parts []records.Part
		if bodies {
			whole[0] = records.Part{Span: e.span(), Bytes: e.batch}
			parts, err = w.removed.CutPage(whole[:], w.page(e))
		}
		if err == nil {
			err = show(e, parts)
		}
	}
	return err
}

// seekBatch finds the event of the batch that contains an offset: the last one that starts at or below it.
func seekBatch(c *bbolt.Cursor, uid uint64, offset int64) (k, v []byte) {
	k, v = row.SeekBefore(c, row.OffsetKey(uid, offset+1))
	for ; row.HasUID(k, uid); k, v = c.Prev() {
		if len(v) > 0 && eventKind(v[0]) == eventBatch {
			return k, v
		}
	}
	return nil, nil
}

// outdated reports whether records have been erased or trimmed since the walk began. If the file lacks one that the walk expects,
// tidying may then have removed it. Otherwise that is damage, and must not pass for a hole.
func (w *walk) outdated() bool {
	w.s.mu.RLock()
	defer w.s.mu.RUnlock()
	return w.p.removed() != w.removed
}

// damaged returns the error for records that cannot be read. They may also have been trimmed or deleted
// since the walk began.
func (w *walk) damaged(err error) error {
	w.s.mu.RLock()
	defer w.s.mu.RUnlock()
	if w.p.gone {
		return store.UnknownTopic(w.p.name.Topic)
	}
	if err := w.s.boundsOf(w.p).Check(w.offset); err != nil {
		return err
	}
	return damageIn(w.p, err)
}

// damageIn returns the error for something in a partition that cannot be read.
func damageIn(p *partition, err error) error {
	if _, ok := errors.AsType[*store.Error](err); ok {
		return err
	}
	return store.Errorf(store.CodeRecordsDamaged, "topic %q partition %d: %v", p.name.Topic, p.name.Number, err)
}
