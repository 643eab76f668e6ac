package bolt

import (
	"context"
	"errors"
	"time"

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

	// minReclaimInterval keeps a store that is written at full speed from punching pages that it is about to reuse.
	minReclaimInterval = 5 * time.Second
)

// reclaimSpaceIfDue deletes obsolete rows and returns their space between two passes, if many records have been
// dropped. Otherwise a busy store would keep a minute of expired records on disk, and then delete them all at once.
func (s *Store) reclaimSpaceIfDue(ctx context.Context) {
	s.mu.RLock()
	dropped := s.backlog.droppedBytes
	s.mu.RUnlock()

	isDue := dropped >= s.bytesBetweenPunches()/2 && time.Since(s.tidier.reclaimedAt) >= minReclaimInterval
	if !isDue || s.opts.noAutoTidy {
		return
	}

	// After a failure, the next pass repeats the work and reports the error.
	if err := s.deleteAllObsoleteRows(ctx); err == nil {
		s.tryToReturnSpace(ctx)
	}
	s.tidier.reclaimedAt = time.Now()
}

// deleteAllObsoleteRows runs checkpoints until all rows that were scheduled for deletion before the call are gone,
// or have been set aside because of a corrupt page.
func (s *Store) deleteAllObsoleteRows(ctx context.Context) error {
	s.mu.Lock()
	end := s.garbage.Next()
	s.backlog.onDeletionStarted()
	s.mu.Unlock()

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

		if inUse := s.bytesInUse(); inUseAtLastPunch-inUse >= s.bytesBetweenPunches() {
			s.tryToReturnSpace(ctx)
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

// tryToReturnSpace punches holes over the free pages, unless that would have to wait for a backup. It ignores errors,
// because deleting matters more. The last step of a pass punches again, and reports them.
func (s *Store) tryToReturnSpace(ctx context.Context) {
	if !s.file.HasRegisteredReader() {
		_ = s.holePunchFreePages(ctx, false)
	}
}

func (s *Store) bytesBetweenPunches() int64 {
	return max(s.opts.minBytesBetweenPunches, s.file.Usage(0).Size/maxPunchesPerDeletion)
}

// bytesInUse returns the size of the pages that are not free, including those of obsolete rows.
func (s *Store) bytesInUse() int64 { return s.file.Usage(0).Live }

// deletionStepBytes returns how much one transaction of a long deletion should delete.
func deletionStepBytes(freelistBytes int) int64 {
	return min(max(deletedPerFreelistByte*int64(freelistBytes), garbageBudgetBytes), maxDeletionStepBytes)
}
