package bolt

import (
	"context"

	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/tails"
)

// sweepTails deletes each row of the bucket "tails" that contains an erased, trimmed or deleted record, over as many
// checkpoints as it takes. If a row is still needed, its partition is flushed, so that the purge finds the record in
// the partition's own rows.
func (s *Store) sweepTails(ctx context.Context) error {
	for rows := s.tailRowsWithRemovedRecords(); len(rows) > 0; {
		work := &tidyWork{tailRows: rows}
		if err := s.checkpointWithTidyWork(ctx, work); err != nil {
			return err
		}

		swept := work.takenBy.tails.Swept()
		if swept == 0 {
			return disk.NewTidyNoSpaceError(nil)
		}
		rows = rows[swept:]
	}
	return nil
}

// tailRowsWithRemovedRecords lists the rows that sweepTails must delete. The obsolete ones come first, because on a
// full disk they can make room for flushes.
//
// It compares each row with its partition, so no list of removals has to survive a restart. The budget bounds that work.
func (s *Store) tailRowsWithRemovedRecords() []tails.Key {
	const rowsPerLock = 4096 // so that appends need not wait for the whole search

	var obsolete, needed []tails.Key
	for next, more := (tails.Key{}), true; more; {
		s.mu.RLock()
		rows := s.tails.RowsFrom(next)
		if more = len(rows) > rowsPerLock; more {
			rows, next = rows[:rowsPerLock], rows[rowsPerLock].Key
		}

		for i := range rows {
			switch r := &rows[i]; {
			case r.IsPinned() || !s.hasRemovedRecords(r):
			case r.IsObsolete():
				obsolete = append(obsolete, r.Key)
			default:
				needed = append(needed, r.Key)
			}
		}
		s.mu.RUnlock()
	}
	return append(obsolete, needed...)
}

// hasRemovedRecords reports whether a row may contain a record that clients can no longer read. The caller must hold
// s.mu.
func (s *Store) hasRemovedRecords(r *tails.Row) bool {
	p := s.partitions[r.UID]
	return p == nil || r.IsCorrupt() || p.removedOffsets().NextHole(r.Offsets.From) < r.Offsets.To
}

// excludeTails limits purge jobs to the partitions' own rows. A job would otherwise take a tail for part of the last
// row, and if that row is corrupt, advise erasing the tail's intact records with it.
func (s *Store) excludeTails(all []*partitionPurgeJob) {
	s.mu.RLock()
	defer s.mu.RUnlock()

	for _, job := range all {
		job.stored.To = min(job.stored.To, job.p.flushedEndOffset())
	}
}
