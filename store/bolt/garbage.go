package bolt

import (
	"bytes"
	"errors"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// scheduleRowDeletion has checkpoints delete rows when their space is needed.
func (s *Store) scheduleRowDeletion(rows garbageRow) {
	s.garbage = append(s.garbage, garbageRange{number: s.nextGarbage, garbageRow: rows})
	s.pending.setRow(row.InGarbage, row.UIDKey(s.nextGarbage), row.Encode(rows))
	s.nextGarbage++
}

// garbageRange is a range of keys to delete.
type garbageRange struct {
	number uint64
	garbageRow
}

// collectGarbage deletes garbage, and returns the rest. The next transaction can use the pages that become free.
func (s *Store) collectGarbage(tx *bbolt.Tx, all []garbageRange, budget int64) ([]garbageRange, error) {
	for i := range all {
		g := all[i] // a copy, because the transaction may fail
		if err := g.deleteRows(tx, &budget); err != nil {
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

// deleteRows deletes the first rows of a range, and subtracts them from the limit. When the range is empty,
// no buckets are left.
func (g *garbageRange) deleteRows(tx *bbolt.Tx, budget *int64) error {
	for ; len(g.Buckets) > 0; g.Buckets = g.Buckets[1:] {
		b := g.Buckets[0].Of(tx)
		var keys [][]byte
		c := b.Cursor()
		for k, v := c.Seek(g.From); *budget > 0 && k != nil && bytes.Compare(k, g.To) < 0; k, v = c.Next() {
			keys = append(keys, k)
			g.Bytes = max(0, g.Bytes-int64(len(v)))
			*budget -= int64(len(v) + rowOverheadBytes)
		}
		for _, k := range keys {
			if err := b.Delete(k); err != nil {
				return err
			}
		}
		if *budget <= 0 {
			return nil
		}
	}
	return nil
}

// freeSpaceForCheckpoint deletes some garbage after the disk had no room for a checkpoint.
func (s *Store) freeSpaceForCheckpoint(c *checkpoint) bool {
	if c.persistedGarbage == 0 {
		return false
	}
	left, err := s.collectGarbageOnFullDisk(c.garbage[:c.persistedGarbage])
	if err != nil {
		return false
	}
	s.mu.Lock()
	s.garbage = append(slices.Clone(left), s.garbage[c.persistedGarbage:]...)
	s.mu.Unlock()
	c.garbage = append(slices.Clone(left), c.garbage[c.persistedGarbage:]...)
	c.persistedGarbage = len(left)
	return true
}

// collectGarbageOnFullDisk deletes some garbage on a full disk, and returns the rest. Deleting a few rows fits into the
// pages that are still free, and frees more.
func (s *Store) collectGarbageOnFullDisk(all []garbageRange) (left []garbageRange, err error) {
	for budget := int64(garbageBudgetBytes); budget > 0; budget /= 16 {
		err = s.update(func(tx *bbolt.Tx) (err error) {
			left, err = s.collectGarbage(tx, all, budget)
			return err
		})
		if !errors.Is(err, errNoSpace) {
			break
		}
	}
	return left, err
}
