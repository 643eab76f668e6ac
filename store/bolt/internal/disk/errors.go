package disk

import (
	"errors"
	"io/fs"
	"strings"

	berrors "go.etcd.io/bbolt/errors"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/journal"
)

// ErrNoSpace means that a write failed because the disk is full, and left the stored data unchanged.
var ErrNoSpace = journal.ErrNoSpace

// ErrRead means that the disk cannot read a part of the bbolt file.
var ErrRead = errors.New("read error")

// IsFullError reports whether a bbolt transaction ran out of disk space and left the store unchanged. An
// out-of-space error from fsync does not count, because the file's state is then unknown. An fsync error is
// recognized by having no file path, or the operation "sync".
func IsFullError(err error) bool {
	if errors.Is(err, berrors.ErrMaxSizeReached) || strings.HasPrefix(err.Error(), "file resize error") {
		return true // bbolt does not wrap resize errors, so they can only be matched by their text
	}
	pe, ok := errors.AsType[*fs.PathError](err)
	return ok && pe.Op != "sync" && journal.IsFull(pe)
}

// NewTidyNoSpaceError returns the error for clients when online compaction has run out of disk space.
func NewTidyNoSpaceError(cause error) error {
	return &store.Error{
		Code:   store.CodeStorageFull,
		Detail: "the disk has no room for tidying; make some room on it",
		Err:    errors.Join(ErrNoSpace, cause),
	}
}
