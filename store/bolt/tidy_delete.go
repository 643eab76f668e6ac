package bolt

import (
	"context"
	"errors"

	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/garbage"
)

const (
	// Every bbolt transaction writes the whole freelist, which grows as a deletion goes on. With steps of a fixed
	// size, the bytes written would grow with the square of the bytes deleted. A step therefore deletes
	// deletedPerFreelistByte times the list's size, up to a limit that keeps its checkpoint short.
	deletedPerFreelistByte = 32
	maxDeletionStepBytes   = 256 << 20

	// A long deletion returns space to the file system after each minBytesBetweenPunches. Punching examines the
	// whole file, so in a large one it is done at most maxPunchesPerDeletion times.
	minBytesBetweenPunches = 256 << 20
	maxPunchesPerDeletion  = 64
)

// deleteAllObsoleteRows runs checkpoints until all rows that were scheduled for deletion before the call are gone.
func (s *Store) deleteAllObsoleteRows(ctx context.Context) error {
	s.mu.RLock()
	end := s.garbage.Next()
	punchEvery := max(s.opts.minBytesBetweenPunches, s.fileUsage().Size/maxPunchesPerDeletion)
	s.mu.RUnlock()

	budget := int64(garbageBudgetBytes)
	inUseAtLastPunch := s.bytesInUse()
	for {
		s.mu.RLock()
		done := s.garbage.DeletedBelow(end)
		ranges := s.garbage.Ranges()
		s.mu.RUnlock()
		if done {
			return nil
		}

		if inUse := s.bytesInUse(); inUseAtLastPunch-inUse >= punchEvery {
			// Go on after a failure, because deleting matters more. The last step of a pass punches again, and
			// reports the error.
			_ = s.holePunchFreePages(ctx, false)
			inUseAtLastPunch = inUse
		}

		s.loadGarbage(ranges, budget)
		err := s.checkpointWithTidyWork(ctx, &tidyWork{garbageBudget: budget})
		switch {
		case err == nil:
			budget = min(2*budget, deletionStepBytes(s.file.Stats().FreelistInuse))
		case errors.Is(err, disk.ErrNoSpace) && budget > garbage.RowOverheadBytes:
			// On a full disk, a smaller deletion may still fit, and frees pages for larger ones.
			budget /= 16
		default:
			return err
		}
	}
}

// bytesInUse returns the size of the pages that are not free, including those of obsolete rows.
func (s *Store) bytesInUse() int64 { return s.file.Usage(0).Live }

// deletionStepBytes returns how much one transaction of a long deletion should delete.
func deletionStepBytes(freelistBytes int) int64 {
	return min(max(deletedPerFreelistByte*int64(freelistBytes), garbageBudgetBytes), maxDeletionStepBytes)
}
