package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// keys examines the idempotency keys. Each has to refer to records with the same arrival time, and a look-up has to be
// able to find it.
func (c *checker) keys(tx *bbolt.Tx) error {
	byRows := map[string]*slice{}
	for _, sl := range c.store.keys.trie.Load().all {
		byRows[string(sl.keyRows())] = sl
	}
	var order sliceOrder
	cur := row.InKeys.Of(tx).Cursor()
	for k, v := cur.First(); k != nil; k, v = cur.Next() {
		if discarded(c.store.garbage, row.InKeys, k) {
			continue
		}
		row, err := row.Unseal(k, v)
		sl := byRows[string(k[:max(len(k)-hashLen, 0)])]
		if err == nil && (sl != nil || k[0] == keysRecent) {
			err = eachKey(row, func(h keyHash, entry []byte) {
				if err := errors.Join(c.key(tx, entry), order.check(sl, &h)); err != nil {
					c.report.problem("idempotency key %x: %v", h, err)
				}
			})
		}
		if err != nil {
			c.report.problem("idempotency keys %x: %v", k, err)
		}
	}
	return nil
}

// sliceOrder follows the keys of one slice after another.
type sliceOrder struct {
	slice *slice
	last  keyHash
}

// check fails unless a look-up would find the next key of a slice. sl is nil for a recent key.
func (o *sliceOrder) check(sl *slice, h *keyHash) error {
	if sl == nil {
		return nil
	}
	inOrder := o.slice != sl || bytes.Compare(o.last[:], h[:]) < 0
	o.slice, o.last = sl, *h
	switch {
	case !inOrder:
		return errors.New("it is out of order")
	case prefixOf(h, sl.prefix.depth) != sl.prefix:
		return errors.New("its slice is for other hashes")
	case sl.oldFilter == nil && !sl.filter.block(h).has(h), sl.oldFilter != nil && !sl.oldFilter.has(h):
		return errors.New("the filter of its slice does not have it")
	}
	return nil
}

// key compares the entry of a key with the log. tx is nil for an entry from the journal.
func (c *checker) key(tx *bbolt.Tx, entry []byte) error {
	var e keyEntry
	if err := e.decode(entry); err != nil {
		return err
	}
	for _, r := range e.ranges {
		p := c.store.partitions[r.uid]
		switch {
		case p == nil && r.uid >= c.store.nextUID:
			return fmt.Errorf("it was used in partition uid %d, which there has never been", r.uid)
		case p == nil || p.damaged != nil: // its topic has been deleted
			continue
		}
		b, known := batchWith(tx, p, r.offset)
		end := r.offset + int64(r.count) + int64(len(e.following)/hashLen)
		switch {
		case !known:
		case b == nil, b.at != e.at, b.next() < end, !e.ofRecord && (b.offset != r.offset || b.count != r.count):
			return fmt.Errorf("topic %q partition %d has no batch of %d records at offset %d that came with it", p.name.Topic, p.name.Number, end-r.offset, r.offset)
		}
	}
	return nil
}

// batchWith finds the event of the last batch that starts at or before an offset. known is false if the history starts
// after the offset.
func batchWith(tx *bbolt.Tx, p *partition, offset int64) (b *event, known bool) {
	for i := range slices.Backward(p.recent) {
		if e := &p.recent[i]; e.offset <= offset && e.kind == eventBatch {
			return e, true
		}
	}
	if tx == nil {
		return nil, true
	}
	if p.floor > 0 && offset < p.snapshots[0].offset {
		return nil, false
	}
	// Other events have the offset of the next batch, so the last one up to here is a batch.
	k, v := row.SeekBefore(row.InHistory.Of(tx).Cursor(), row.OffsetKey(p.uid, offset+1))
	if e, err := decodeEvent(k, v); err == nil && row.HasUID(k, p.uid) && e.kind == eventBatch {
		return &e, true
	}
	return nil, true
}
