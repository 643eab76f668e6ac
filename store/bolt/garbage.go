package bolt

import (
	"bytes"
	"errors"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// scheduleRowDeletion marks a range of rows as garbage. Checkpoints delete them when free pages are needed, and
// online compaction deletes the rest.
func (s *Store) scheduleRowDeletion(rows pendingDeletionRow) {
	s.garbage = append(s.garbage, obsoleteRowRange{number: s.nextGarbage, pendingDeletionRow: rows})
	s.pending.setRow(row.InGarbage, row.UIDKey(s.nextGarbage), row.Encode(rows))
	s.nextGarbage++
}

// An obsoleteRowRange is a range of bbolt rows that await deletion.
type obsoleteRowRange struct {
	number uint64
	pendingDeletionRow
}

// collectGarbage deletes about budget bytes of obsolete rows at most, and returns the ranges that remain. The
// freed pages become available to the next transaction.
func (s *Store) collectGarbage(tx *bbolt.Tx, all []obsoleteRowRange, budget int64) ([]obsoleteRowRange, error) {
	for i := range all {
		g := all[i] // work on a copy, because the transaction may be rolled back
		if err := g.deleteRows(tx, &budget); err != nil {
			return nil, err
		}
		key := row.UIDKey(g.number)
		if len(g.Buckets) > 0 {
			left := slices.Clone(all[i:])
			left[0] = g
			return left, row.InGarbage.Of(tx).Put(key, row.Seal(key, row.Encode(g.pendingDeletionRow)))
		}
		if err := row.InGarbage.Of(tx).Delete(key); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// deleteRows deletes rows from the start of the range until the byte budget is spent, and subtracts their cost
// from it. It removes each finished bucket from g.Buckets, so an empty list means that the whole range is
// deleted.
func (g *obsoleteRowRange) deleteRows(tx *bbolt.Tx, budget *int64) error {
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

// freeSpaceForCheckpoint deletes some obsolete rows after a checkpoint ran out of disk space. It reports
// whether the checkpoint is worth retrying.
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

// collectGarbageOnFullDisk deletes some obsolete rows and returns the ranges that remain. In bbolt even a
// deletion needs free pages, so it tries smaller and smaller transactions until one fits.
func (s *Store) collectGarbageOnFullDisk(all []obsoleteRowRange) (left []obsoleteRowRange, err error) {
	for budget := int64(garbageBudgetBytes); budget > 0; budget /= 16 {
		err = s.file.Update(func(tx *bbolt.Tx) (err error) {
			left, err = s.collectGarbage(tx, all, budget)
			return err
		})
		if !errors.Is(err, disk.ErrNoSpace) {
			break
		}
	}
	return left, err
}
