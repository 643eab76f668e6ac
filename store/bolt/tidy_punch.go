package bolt

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/disk"
)

// maxPunchBytes limits how many bytes are hole-punched before the write lock is released to let checkpoints
// run.
const maxPunchBytes = 16 << 20

// holePunchFreePages returns bbolt's free pages to the file system. If the file system does not support hole
// punching and recordsRemoved is set, it overwrites the pages instead, to destroy the deleted records in them.
func (s *Store) holePunchFreePages(ctx context.Context, recordsRemoved bool) (err error) {
	// Commit one more transaction, so that both of bbolt's meta pages list the pages that this compaction pass
	// has freed.
	errCommit := s.checkpointAndWait(ctx)
	if errCommit != nil && !errors.Is(errCommit, disk.ErrNoSpace) {
		return errCommit
	}

	// The puncher opens the file by its path, and would damage another store that has taken that path.
	if s.watcher.HasDatabaseLeftItsPath() {
		return cmp.Or(s.health.CheckNotDeleted(), errors.New(fileName+" has been moved"))
	}

	punched := s.file.LastTxID()
	puncher, err := boltfile.NewPuncher(s.file.Path(), recordsRemoved, s.opts.noHolePunching)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, puncher.Close()) }()

	if err := puncher.Find(); err != nil { // runs without the write lock, because it can take seconds
		return cmp.Or(errCommit, err)
	}
	for done := false; !done; {
		var blockedByReader bool
		done, blockedByReader, err = s.file.Punch(puncher, maxPunchBytes)
		if err == nil && blockedByReader {
			time.Sleep(10 * time.Millisecond)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return cmp.Or(errCommit, err)
		}
	}

	if err := puncher.Sync(); err != nil {
		return s.health.HandleWriteError(err)
	}

	s.refreshFreeSpace()
	if errCommit == nil {
		s.tidier.punchedTxID = punched
	}
	return errCommit
}
