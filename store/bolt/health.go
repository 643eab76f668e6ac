package bolt

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	berrors "go.etcd.io/bbolt/errors"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/journal"
)

// diskHealth says whether the disk takes writes. Whoever writes sets it, and any goroutine may read it.
type diskHealth struct {
	failure           atomic.Pointer[store.Error] // why nothing more is written
	full              atomic.Bool                 // whether free space is below the reserve, or the data above MaxBytes
	checkpointBlocked atomic.Bool                 // whether the disk has no room for a checkpoint, and much is pending
	lastNoSpaceAt     atomic.Int64                // when the disk last had no room (ns)
	// When the running write to the journal and the one to the file began (ns), 0 if there is none.
	journalWriteStart, checkpointWriteStart atomic.Int64
	// waitingForBackup is set while the write to the bbolt file is waiting for a backup, and not for the disk.
	waitingForBackup atomic.Bool
}

const (
	// notReadyAfterNoSpace is how long Ready fails after the disk had no room. A quota, or a file system that
	// does not report its free space, can only be noticed by trying.
	notReadyAfterNoSpace = 10 * time.Second
	// slowDiskThreshold is how long a write may take before Ready fails.
	slowDiskThreshold = 5 * time.Second
)

// Ready returns nil while appends are accepted.
func (s *Store) Ready() error {
	if err := s.checkNotClosing(); err != nil {
		return err
	}
	now := time.Now().UnixNano()
	for _, since := range []*atomic.Int64{&s.journalWriteStart, &s.checkpointWriteStart} {
		if since == &s.checkpointWriteStart && s.waitingForBackup.Load() {
			continue
		}
		if at := since.Load(); at != 0 && now-at > int64(slowDiskThreshold) {
			return store.Errorf(store.CodeStorageFailed, "the disk has not answered for %s", time.Duration(now-at).Round(time.Second))
		}
	}
	if at := s.lastNoSpaceAt.Load(); at != 0 && now-at < int64(notReadyAfterNoSpace) && s.fatalError() == nil {
		return store.Errorf(store.CodeStorageFull, "the disk has no room for records; delete or trim topics, or make room on the disk")
	}
	return s.checkWritable()
}

// fatalError returns why nothing more is written, or nil.
func (s *Store) fatalError() error {
	if f := s.failure.Load(); f != nil {
		return f
	}
	return nil
}

// checkWritable returns why appends are refused, or nil.
func (s *Store) checkWritable() error {
	if err := s.fatalError(); err != nil {
		return err
	}
	if s.full.Load() || s.checkpointBlocked.Load() {
		return store.Errorf(store.CodeStorageFull, "the space for records is used up, because the disk is full or the store has reached --max-store-bytes; delete or trim topics, or make room on the disk")
	}
	return nil
}

// handleWriteError notes that a write has failed. If the disk was full, nothing has been written. Otherwise it is
// unknown what is on the disk, because the system may treat pages as written that never reached it.
func (s *Store) handleWriteError(err error) error {
	if errors.Is(err, errNoSpace) && s.fatalError() == nil {
		s.lastNoSpaceAt.Store(time.Now().UnixNano())
		return &store.Error{Code: store.CodeStorageFull, Detail: "the disk has no room for this", Err: err}
	}
	failure := &store.Error{
		Code:   store.CodeStorageFailed,
		Detail: "a write to disk failed; the server accepts no writes until it is restarted",
		Err:    err,
	}
	if s.failure.CompareAndSwap(nil, failure) {
		s.log.Error("a write to disk failed; no more writes are accepted", slog.Any("error", err))
	}
	return s.fatalError()
}

// isDiskFullError reports whether a transaction failed because the disk was full, without changing the store:
// the system refused to grow the file or to write to a free page. If an fsync reports a full disk, the
// state of the file is unknown. Such an error comes without the path of a file.
func isDiskFullError(err error) bool {
	if errors.Is(err, berrors.ErrMaxSizeReached) || strings.HasPrefix(err.Error(), "file resize error") {
		return true // bbolt wraps the second as text
	}
	pe, ok := errors.AsType[*fs.PathError](err)
	return ok && pe.Op != "sync" && journal.IsFull(pe)
}
