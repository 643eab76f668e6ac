package bolt

import (
	"bytes"
	"errors"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// discard has checkpoints delete rows when their space is needed.
func (s *Store) discard(rows garbageRow) {
	s.garbage = append(s.garbage, garbage{number: s.nextGarbage, garbageRow: rows})
	s.pending.note(row.InGarbage, row.UIDKey(s.nextGarbage), row.Encode(rows))
	s.nextGarbage++
}

// garbage is a range of keys to delete.
type garbage struct {
	number uint64
	garbageRow
}

// collect deletes garbage, and returns the rest. The next transaction can use the pages that become free.
func (s *Store) collect(tx *bbolt.Tx, all []garbage, most int64) ([]garbage, error) {
	for i := range all {
		g := all[i] // a copy, because the transaction may fail
		if err := g.delete(tx, &most); err != nil {
			return nil, err
		}
		key := row.UIDKey(g.number)
		if len(g.Buckets) > 0 {
			left := slices.Clone(all[i:])
			left[0] = g
			return left, row.InGarbage.Of(tx).Put(key, row.Seal(key, row.Encode(g.garbageRow)))
		}
		if err := row.InGarbage.Of(tx).Delete(key); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// delete deletes the first rows of a range, and subtracts them from the limit. When the range is empty,
// no buckets are left.
func (g *garbage) delete(tx *bbolt.Tx, most *int64) error {
	for ; len(g.Buckets) > 0; g.Buckets = g.Buckets[1:] {
		b := g.Buckets[0].Of(tx)
		var doomed [][]byte
		c := b.Cursor()
		for k, v := c.Seek(g.From); *most > 0 && k != nil && bytes.Compare(k, g.To) < 0; k, v = c.Next() {
			doomed = append(doomed, k)
			g.Bytes = max(0, g.Bytes-int64(len(v)))
			*most -= int64(len(v) + rowBytes)
		}
		for _, k := range doomed {
			if err := b.Delete(k); err != nil {
				return err
			}
		}
		if *most <= 0 {
			return nil
		}
	}
	return nil
}

// makeFree deletes some garbage after the disk had no room for a checkpoint.
func (s *Store) makeFree(c *saving) bool {
	if c.stored == 0 {
		return false
	}
	left, err := s.reclaim(c.garbage[:c.stored])
	if err != nil {
		return false
	}
	s.mu.Lock()
	s.garbage = append(slices.Clone(left), s.garbage[c.stored:]...)
	s.mu.Unlock()
	c.garbage = append(slices.Clone(left), c.garbage[c.stored:]...)
	c.stored = len(left)
	return true
}

// reclaim deletes some garbage on a full disk, and returns the rest. Deleting a few rows fits into the
// pages that are still free, and frees more.
func (s *Store) reclaim(all []garbage) (left []garbage, err error) {
	for most := int64(discardBytes); most > 0; most /= 16 {
		err = s.update(func(tx *bbolt.Tx) (err error) {
			left, err = s.collect(tx, all, most)
			return err
		})
		if !errors.Is(err, errNoRoom) {
			break
		}
	}
	return left, err
}
