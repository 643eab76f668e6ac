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

// diskHealth tracks whether the store can write to its disk. The goroutines that write update it, and any
// goroutine may read it.
type diskHealth struct {
	failure           atomic.Pointer[store.Error] // the fatal error that stopped all writes, or nil
	full              atomic.Bool                 // whether free space is below DiskReserve, or the data exceeds MaxBytes
	checkpointBlocked atomic.Bool                 // true while appends are rejected because a large checkpoint found the disk full
	lastNoSpaceAt     atomic.Int64                // when a write last failed on a full disk, in Unix ns
	// These fields let Ready detect a slow disk. Each holds the start time of the write in progress, in Unix
	// nanoseconds, or 0 if there is none.
	journalWriteStart, checkpointWriteStart atomic.Int64
	// waitingForBackup is set while a write to the bbolt file is blocked by a running backup, so that Ready
	// does not report a slow disk.
	waitingForBackup atomic.Bool
}

const (
	// notReadyAfterNoSpace is how long Ready keeps failing after a write ran out of disk space. A failed write
	// is the only way to detect an exhausted quota, or a full file system that does not report its free space.
	notReadyAfterNoSpace = 10 * time.Second
	// slowDiskThreshold is how long a write may take before Ready fails.
	slowDiskThreshold = 5 * time.Second
)

// Ready is the store's readiness check. It returns an error if the store is closing or full, or if its disk has
// failed or is slow.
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

// fatalError returns the error that has stopped all writes until a restart, or nil.
func (s *Store) fatalError() error {
	if f := s.failure.Load(); f != nil {
		return f
	}
	return nil
}

// checkWritable returns an error if appends must be rejected because the store is full or a write has failed.
func (s *Store) checkWritable() error {
	if err := s.fatalError(); err != nil {
		return err
	}
	if s.full.Load() || s.checkpointBlocked.Load() {
		return store.Errorf(store.CodeStorageFull, "the space for records is used up, because the disk is full or the store has reached --max-store-bytes; delete or trim topics, or make room on the disk")
	}
	return nil
}

// handleWriteError records a failed write and returns the error for clients. A full disk is recoverable,
// because nothing was written. Any other error stops all writes until a restart: the kernel may treat pages as
// written that never reached the disk, so the disk's contents are unknown.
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

// isDiskFullError reports whether a bbolt transaction ran out of disk space and left the store unchanged. An
// out-of-space error from fsync does not count, because the file's state is then unknown. An fsync error is
// recognized by having no file path, or the operation "sync".
func isDiskFullError(err error) bool {
	if errors.Is(err, berrors.ErrMaxSizeReached) || strings.HasPrefix(err.Error(), "file resize error") {
		return true // bbolt does not wrap resize errors, so they can only be matched by their text
	}
	pe, ok := errors.AsType[*fs.PathError](err)
	return ok && pe.Op != "sync" && journal.IsFull(pe)
}
