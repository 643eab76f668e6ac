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

// health says whether the disk takes writes. Whoever writes sets it, and any goroutine may read it.
type health struct {
	failure atomic.Pointer[store.Error] // why nothing more is written
	full    atomic.Bool                 // whether free space is below the reserve, or the data above MaxBytes
	stuck   atomic.Bool                 // whether the disk has no room for a checkpoint, and much is pending
	refused atomic.Int64                // when the disk last had no room (ns)
	// When the running write to the journal and the one to the file began (ns), 0 if there is none.
	writing, savingSince atomic.Int64
	// waitingForBackup is set while the write to the bbolt file is waiting for a backup, and not for the disk.
	waitingForBackup atomic.Bool
}

const (
	// tellRefused is how long Ready fails after the disk had no room. A quota, or a file system that
	// does not report its free space, can only be noticed by trying.
	tellRefused = 10 * time.Second
	// slowDisk is how long a write may take before Ready fails.
	slowDisk = 5 * time.Second
)

// Ready returns nil while appends are accepted.
func (s *Store) Ready() error {
	if err := s.usable(); err != nil {
		return err
	}
	now := time.Now().UnixNano()
	for _, since := range []*atomic.Int64{&s.writing, &s.savingSince} {
		if since == &s.savingSince && s.waitingForBackup.Load() {
			continue
		}
		if at := since.Load(); at != 0 && now-at > int64(slowDisk) {
			return store.Errorf(store.CodeStorageFailed, "the disk has not answered for %s", time.Duration(now-at).Round(time.Second))
		}
	}
	if at := s.refused.Load(); at != 0 && now-at < int64(tellRefused) && s.failed() == nil {
		return store.Errorf(store.CodeStorageFull, "the disk has no room for records; delete or trim topics, or make room on the disk")
	}
	return s.writable()
}

// failed returns why nothing more is written, or nil.
func (s *Store) failed() error {
	if f := s.failure.Load(); f != nil {
		return f
	}
	return nil
}

// writable returns why appends are refused, or nil.
func (s *Store) writable() error {
	if err := s.failed(); err != nil {
		return err
	}
	if s.full.Load() || s.stuck.Load() {
		return store.Errorf(store.CodeStorageFull, "the space for records is used up, because the disk is full or the store has reached --max-store-bytes; delete or trim topics, or make room on the disk")
	}
	return nil
}

// fail notes that a write has failed. If the disk was full, nothing has been written. Otherwise it is
// unknown what is on the disk, because the system may treat pages as written that never reached it.
func (s *Store) fail(err error) error {
	if errors.Is(err, errNoRoom) && s.failed() == nil {
		s.refused.Store(time.Now().UnixNano())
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
	return s.failed()
}

// noSpace reports whether a transaction failed because the disk was full, without changing the store:
// the system refused to grow the file or to write to a free page. If an fsync reports a full disk, the
// state of the file is unknown. Such an error comes without the path of a file.
func noSpace(err error) bool {
	if errors.Is(err, berrors.ErrMaxSizeReached) || strings.HasPrefix(err.Error(), "file resize error") {
		return true // bbolt wraps the second as text
	}
	pe, ok := errors.AsType[*fs.PathError](err)
	return ok && pe.Op != "sync" && journal.IsFull(pe)
}
