package bolt

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/journal"
)

// A free page keeps its contents, and its place on the disk. Step 5 of a round punches it out of the file, but only if
//
//   - both meta pages list it as free, because bbolt returns to the older one if the newer one is torn,
//   - no write transaction is running, because that may be about to use it, and
//   - no read transaction is older than the older meta page, because the lists include pages that such a one still reads.

// maxPunchBytes is how much is punched at most before checkpoints are let in.
const maxPunchBytes = 16 << 20

// punchFreePages gives free pages back to the file system. Where that is not possible, it overwrites them if they may
// have removed records.
func (s *Store) punchFreePages(ctx context.Context, removed bool) (err error) {
	// After one more transaction, the older meta page also lists the pages that the round has freed.
	errCommit := s.checkpointAndWait(ctx)
	if errCommit != nil && !errors.Is(errCommit, errNoSpace) {
		return errCommit
	}
	punched := s.readers.lastCommittedTxID()
	puncher, err := boltfile.NewPuncher(s.db.Path(), removed, s.opts.noHolePunching)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, puncher.Close()) }()
	if err := puncher.Find(); err != nil { // without the writer's lock, because it can take seconds
		return cmp.Or(errCommit, err)
	}
	for done := false; !done; {
		var waits bool
		if done, waits, err = s.punchNextPages(puncher); err == nil && waits {
			time.Sleep(10 * time.Millisecond)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return cmp.Or(errCommit, err)
		}
	}
	if err := puncher.Sync(); err != nil {
		return s.handleWriteError(err)
	}
	s.refreshFreeSpace()
	if errCommit == nil {
		s.tidier.punchedTxID = punched
	}
	return errCommit
}

// punchNextPages punches the next pages, unless it has to wait for a reader.
func (s *Store) punchNextPages(puncher *boltfile.Puncher) (done, waits bool, err error) {
	s.writeTxMu.Lock()
	defer s.writeTxMu.Unlock()
	if err := s.fatalError(); err != nil {
		return false, false, err
	}
	if s.readers.oldestReadTxID() < s.readers.lastCommittedTxID()-1 {
		return false, true, nil
	}
	switch done, err = puncher.Punch(maxPunchBytes); {
	case err == nil, errors.Is(err, boltfile.ErrUnreadable):
		return done, false, err
	case journal.IsFull(err):
		return false, false, newTidyNoSpaceError(err)
	}
	return false, false, s.handleWriteError(err)
}

// readTxTracker knows which transactions of the file are being read. bbolt does too, but does not tell.
type readTxTracker struct {
	mu        sync.Mutex
	committed int64         // id of the last write transaction
	open      map[int64]int // how many began after each
}

// recordCommit notes that a write transaction has ended.
func (r *readTxTracker) recordCommit(id int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committed = int64(id)
}

// beginRead is called before a read transaction begins, which therefore sees the transaction that it returns or a later one.
// Afterwards would be too late: the reader could be overtaken by two commits and a round.
func (r *readTxTracker) beginRead() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[r.committed]++
	return r.committed
}

func (r *readTxTracker) endRead(id int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[id]--; r.open[id] == 0 {
		delete(r.open, id)
	}
}

func (r *readTxTracker) lastCommittedTxID() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.committed
}

// oldestReadTxID returns the oldest transaction that somebody may be reading.
func (r *readTxTracker) oldestReadTxID() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := r.committed
	for id := range r.open {
		oldest = min(oldest, id)
	}
	return oldest
}
