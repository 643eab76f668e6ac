package bolt

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/garbage"
)

// A checkpoint that fails stops all writes, and sooner or later retention makes one read every old page. A corrupt page
// of obsolete rows must therefore not fail it. The checkpoint is written without its deletions instead, and these follow
// in transactions of their own.

// tryCheckpointTx runs a write transaction for a checkpoint. At a corrupt page, it tries again without deletions.
func (s *Store) tryCheckpointTx(c *checkpoint, fn func(tx *bbolt.Tx) error) error {
	err := s.file.TryUpdate(fn)
	s.noteIfCorrupt(inPages, err)
	if !errors.Is(err, boltfile.ErrUnreadable) || c.deletesSeparately {
		return err
	}

	c.deletesSeparately = true
	return s.file.TryUpdate(fn)
}

// deleteAroundCorruptPages makes the deletions that a checkpoint has left out, and returns the key ranges that still
// await deletion. The checkpoint is already durable, so it fails only if the disk has.
func (s *Store) deleteAroundCorruptPages(c *checkpoint) (garbage.List, error) {
	if err := c.tails.DeleteReadableRows(s.file.TryUpdate); err != nil {
		s.noteDamage(inObsoleteRows, err)
	}

	work := cmp.Or(c.tidyWork, &tidyWork{})
	left, err := s.collectReadableGarbage(c.garbage, c.garbageBudget+work.garbageBudget)
	if errors.Is(err, disk.ErrNoSpace) && work.garbageBudget > 0 {
		work.err = disk.NewTidyNoSpaceError(err)
	}
	return left, s.health.FatalError()
}

// collectReadableGarbage deletes obsolete rows, and sets the ranges at corrupt pages aside. It returns the other ranges
// that remain, also after an error.
//
// It finds those ranges by bisection. A failure does not tell which range has caused it, because bbolt reads the
// neighbours of the changed pages only when it commits.
func (s *Store) collectReadableGarbage(all garbage.List, budget int64) (left garbage.List, err error) {
	if len(all) == 0 || budget == 0 {
		return all, nil
	}

	err = s.file.TryUpdate(func(tx *bbolt.Tx) (err error) {
		left, err = collectGarbage(tx, all, budget)
		return err
	})
	switch {
	case err == nil:
		return left, nil
	case !errors.Is(err, boltfile.ErrUnreadable):
		return all, err
	case len(all) == 1:
		s.noteDamage(inObsoleteRows, err)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.garbage.SetAside(all)
		return nil, nil
	}

	older, newer := all[:len(all)/2], all[len(all)/2:]
	if left, err = s.collectReadableGarbage(older, budget); len(left) > 0 {
		return slices.Concat(left, newer), err
	}
	return s.collectReadableGarbage(newer, budget)
}

// collectGarbage calls [garbage.List.Collect], and treats a page with a corrupt key as unreadable.
func collectGarbage(tx *bbolt.Tx, all garbage.List, budget int64) (garbage.List, error) {
	left, err := all.Collect(tx, budget)
	if errors.Is(err, garbage.ErrKeysOutOfOrder) {
		return nil, fmt.Errorf("%w: %w", boltfile.ErrUnreadable, err)
	}
	return left, err
}

// checkObsoleteRowsAreDeletable fails if a checkpoint has had to leave obsolete rows in the file.
func (s *Store) checkObsoleteRowsAreDeletable() error {
	if !s.damage.has(inObsoleteRows) {
		return nil
	}
	return store.Errorf(store.CodeRecordsDamaged, "deleted records stay in the file, because a page is damaged")
}
