package bolt

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Tidying removes from the files what clients can no longer read, and makes the rest smaller. A round has five steps:
//
//  1. Take a checkpoint, and delete all garbage (purge.go).
//  2. Rewrite the rows that have erased or trimmed records (purge.go).
//  3. Pack closed runs of batches (packing.go).
//  4. Wipe the journal, if records were removed.
//  5. Give free pages back to the file system (punch.go).
//
// Each step can be repeated, and work leaves the backlog only after the last one. So a kill loses nothing but time.
//
// One goroutine, the tidier, takes all steps, also the first two on behalf of a backup. The backlog counts how many of
// a partition's erasures have been rewritten. If a backup counted while a round dropped the finished ones, the count
// would include erasures that nobody has rewritten, and their bytes would stay on the disk for good.

const (
	firstRoundAfter = 10 * time.Second
	roundEvery      = time.Minute
)

// tidier is the state of tidying, apart from the backlog.
type tidier struct {
	wake    chan struct{}
	errands chan func() // see asTidier

	mu   sync.Mutex
	next *round // the one that Tidy waits for; nil: nobody does

	endedAt atomic.Int64 // of the last round that succeeded (ns)

	// Only the goroutine that tidies uses these.
	tried   uint64 // backlog.removals when the last round began
	wiped   uint64 // the same for the last one that succeeded
	punched int64  // the file's last transaction after it
}

// round is a round that somebody waits for.
type round struct {
	done chan struct{}
	err  error // set before done is closed
}

// Tidy runs a round; see [store.Tidier].
func (s *Store) Tidy(ctx context.Context) error {
	if err := cmp.Or(ctx.Err(), s.usable()); err != nil {
		return err
	}
	t := &s.tidier
	t.mu.Lock()
	if t.next == nil {
		t.next = &round{done: make(chan struct{})}
	}
	r := t.next
	t.mu.Unlock()
	select {
	case t.wake <- struct{}{}:
	default:
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.closing.Done():
		return errDraining()
	}
}

// asTidier has the tidier run fn between two rounds, and waits until fn has returned. The context of fn also ends when
// the store closes.
func (s *Store) asTidier(ctx context.Context, fn func(context.Context) error) error {
	errand, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(s.closing, cancel) //nolint:contextcheck // the errand ends with either context
	defer stop()
	done := make(chan error, 1)
	var err error
	select {
	case s.tidier.errands <- func() { done <- fn(errand) }:
		err = <-done
	case <-errand.Done():
		err = errand.Err()
	}
	if errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return errDraining()
	}
	return err
}

// keepTidy is the tidier. It runs rounds and errands until the store closes.
func (s *Store) keepTidy() {
	t := &s.tidier
	tick := time.NewTicker(min(s.opts.roundEvery, time.Second))
	defer tick.Stop()
	notBefore := time.Now().Add(min(s.opts.roundEvery, firstRoundAfter))
	for {
		select {
		case <-tick.C:
		case <-t.wake:
		case errand := <-t.errands:
			errand()
			continue
		case <-s.closing.Done():
			return
		}
		t.mu.Lock()
		wanted := t.next
		t.next = nil
		t.mu.Unlock()
		if wanted == nil && !s.roundIsDue(notBefore) {
			continue
		}
		notBefore = time.Now().Add(s.opts.roundEvery)
		err := s.tidy(s.closing)
		if err != nil && s.closing.Err() != nil {
			return
		}
		if isDamage(err) {
			err = store.Errorf(store.CodeRecordsDamaged, "the store cannot be tidied completely: %s", describe(err))
		}
		if err == nil {
			t.endedAt.Store(s.opts.Now().UnixNano())
		} else if s.failed() == nil {
			s.log.Warn("tidying has failed, so deleted records may still be on the disk; it will be tried again", slog.Any("error", err))
		}
		if wanted != nil {
			wanted.err = err
			close(wanted.done)
		}
	}
}

// roundIsDue reports whether a round should start by itself. A full store does not wait for its time, because its
// operator has just been told to delete something, and expects that to help.
func (s *Store) roundIsDue(notBefore time.Time) bool {
	removals, work := s.untidy()
	if !work || s.opts.noRounds || s.failed() != nil {
		return false
	}
	relief := removals > s.tidier.tried && store.CodeOf(s.Ready()) == store.CodeStorageFull
	return relief || !time.Now().Before(notBefore)
}

// untidy returns the count of removals, and whether a round has work.
func (s *Store) untidy() (removals uint64, work bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	b := &s.backlog
	work = b.removals > s.tidier.wiped || len(b.packable) > 0 || len(s.garbage) > 0
	if !work && s.tidier.punched != s.readers.newest() {
		free, _ := s.space()
		work = s.unpunched(free) >= punchBytes // such as the pages of expired idempotency keys
	}
	return b.removals, work
}

// tidy runs a round. If a step fails, the later ones still do what they can: a damaged record must not keep others on
// the disk, and on a full disk the last step may make room for the next round.
func (s *Store) tidy(ctx context.Context) error {
	t := &s.tidier
	removals, work := s.untidy()
	if err := s.failed(); err != nil || !work && t.punched == s.readers.newest() {
		return err
	}
	t.tried = removals
	removed := removals > t.wiped
	err := s.purge(ctx)
	if !errors.Is(err, errNoRoom) {
		err = cmp.Or(err, s.packRuns(ctx))
	}
	var errFiles error
	if removed {
		errFiles = s.wipeJournal(ctx)
	}
	if errFiles = cmp.Or(errFiles, s.punchFreePages(ctx, removed)); errFiles != nil {
		return cmp.Or(err, errFiles)
	}
	s.mu.Lock()
	s.backlog.finished()
	s.mu.Unlock()
	if err == nil {
		t.wiped = removals
	}
	return err
}

// wipeJournal has checkpoints overwrite the files of the journal. Each needs a group of its own to turn the journal to
// the next file.
func (s *Store) wipeJournal(ctx context.Context) error {
	if !s.committing {
		return nil // a follower deletes its journal when it starts, and writes none
	}
	for s.journal.StartWiping(); s.journal.Wiping(); {
		err := s.control(ctx, func(g *group) error {
			g.put(row.InMeta, keyClock, s.clock.Row())
			return nil
		})
		if err == nil {
			err = s.upToDate(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
