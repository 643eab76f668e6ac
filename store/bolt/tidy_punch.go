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

// punchBytes is how much is punched at most before checkpoints are let in.
const punchBytes = 16 << 20

// punchFreePages gives free pages back to the file system. Where that is not possible, it overwrites them if they may
// have removed records.
func (s *Store) punchFreePages(ctx context.Context, removed bool) (err error) {
	// After one more transaction, the older meta page also lists the pages that the round has freed.
	errCommit := s.upToDate(ctx)
	if errCommit != nil && !errors.Is(errCommit, errNoRoom) {
		return errCommit
	}
	punched := s.readers.newest()
	puncher, err := boltfile.NewPuncher(s.db.Path(), removed, s.opts.noHoles)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, puncher.Close()) }()
	if err := puncher.Find(); err != nil { // without the writer's lock, because it can take seconds
		return cmp.Or(errCommit, err)
	}
	for done := false; !done; {
		var waits bool
		if done, waits, err = s.punchSome(puncher); err == nil && waits {
			time.Sleep(10 * time.Millisecond)
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return cmp.Or(errCommit, err)
		}
	}
	if err := puncher.Sync(); err != nil {
		return s.fail(err)
	}
	s.lookAtDisk()
	if errCommit == nil {
		s.tidier.punched = punched
	}
	return errCommit
}

// punchSome punches the next pages, unless it has to wait for a reader.
func (s *Store) punchSome(puncher *boltfile.Puncher) (done, waits bool, err error) {
	s.writer.Lock()
	defer s.writer.Unlock()
	if err := s.failed(); err != nil {
		return false, false, err
	}
	if s.readers.oldest() < s.readers.newest()-1 {
		return false, true, nil
	}
	switch done, err = puncher.Punch(punchBytes); {
	case err == nil, errors.Is(err, boltfile.ErrUnreadable):
		return done, false, err
	case journal.IsFull(err):
		return false, false, errNoRoomToTidy(err)
	}
	return false, false, s.fail(err)
}

// readers knows which transactions of the file are being read. bbolt does too, but does not tell.
type readers struct {
	mu        sync.Mutex
	committed int64         // id of the last write transaction
	open      map[int64]int // how many began after each
}

// commit notes that a write transaction has ended.
func (r *readers) commit(id int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committed = int64(id)
}

// enter is called before a read transaction begins, which therefore sees the transaction that it returns or a later one.
// Afterwards would be too late: the reader could be overtaken by two commits and a round.
func (r *readers) enter() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[r.committed]++
	return r.committed
}

func (r *readers) leave(id int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[id]--; r.open[id] == 0 {
		delete(r.open, id)
	}
}

func (r *readers) newest() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.committed
}

// oldest returns the oldest transaction that somebody may be reading.
func (r *readers) oldest() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := r.committed
	for id := range r.open {
		oldest = min(oldest, id)
	}
	return oldest
}
