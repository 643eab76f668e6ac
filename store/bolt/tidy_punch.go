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

// A free bbolt page keeps its old contents and its disk space. The last step of online compaction releases such
// pages by punching holes in the file. That is safe only if all of the following hold:
//
//   - Both meta pages list the page as free, because bbolt falls back to the older one if the newer one is
//     torn.
//   - No write transaction is running, because it might be about to reuse the page.
//   - No read transaction is older than the older meta page, because the freelists include pages that such a
//     reader still uses.

// maxPunchBytes limits how many bytes are hole-punched before the write lock is released to let checkpoints
// run.
const maxPunchBytes = 16 << 20

// holePunchFreePages returns bbolt's free pages to the file system. If the file system does not support hole
// punching and recordsRemoved is set, it overwrites the pages instead, to destroy the deleted records in them.
func (s *Store) holePunchFreePages(ctx context.Context, recordsRemoved bool) (err error) {
	// Commit one more transaction, so that both of bbolt's meta pages list the pages that this compaction pass
	// has freed.
	errCommit := s.checkpointAndWait(ctx)
	if errCommit != nil && !errors.Is(errCommit, errNoSpace) {
		return errCommit
	}
	punched := s.readers.lastCommittedTxID()
	puncher, err := boltfile.NewPuncher(s.db.Path(), recordsRemoved, s.opts.noHolePunching)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, puncher.Close()) }()
	if err := puncher.Find(); err != nil { // runs without the write lock, because it can take seconds
		return cmp.Or(errCommit, err)
	}
	for done := false; !done; {
		var waits bool
		if done, waits, err = s.holePunchNextPages(puncher); err == nil && waits {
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

// holePunchNextPages hole-punches up to maxPunchBytes of free pages. If an old read transaction may still use
// them, it does nothing and sets blockedByReader.
func (s *Store) holePunchNextPages(puncher *boltfile.Puncher) (done, blockedByReader bool, err error) {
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

// A readTxTracker tracks which versions of the bbolt file are being read, so that hole punching can avoid their
// pages. bbolt tracks this too, but does not expose it.
type readTxTracker struct {
	mu        sync.Mutex
	committed int64         // ID of the last committed write transaction
	open      map[int64]int // number of open readers, keyed by the transaction ID that was current when they began
}

// recordCommit records the ID of a write transaction that has just committed.
func (r *readTxTracker) recordCommit(id int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committed = int64(id)
}

// beginRead registers a reader, and returns the current transaction ID to pass to endRead. Call it before
// opening the read transaction. Otherwise compaction could hole-punch pages that the still unregistered reader
// needs.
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

// oldestReadTxID returns the ID of the oldest transaction whose pages a reader may still be using.
func (r *readTxTracker) oldestReadTxID() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := r.committed
	for id := range r.open {
		oldest = min(oldest, id)
	}
	return oldest
}
