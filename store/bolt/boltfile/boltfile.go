// Package boltfile safely opens bbolt files that may be corrupt, and returns their free pages to the file
// system.
//
// bbolt trusts its pages. A corrupt page can make it panic or read from an invalid address, and a branch page
// that points back to itself makes it recurse until the stack overflows and the process dies. This package
// therefore walks the B+ trees first, using ordinary file reads and checking all bounds.
//
// Start with [Open] and [Check] in boltfile.go. The page checks are in the internal package page, and hole punching
// is in punch.go.
//
// This package is an implementation detail of oncelog, and can change in any release.
package boltfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/page"
)

// PageSize is the page size of new bbolt files, in bytes.
const PageSize = page.DefaultSize

// ErrUnreadable means that pages of a bbolt file are corrupt or cannot be read from disk.
var ErrUnreadable = errors.New("the store file cannot be read")

// Open opens an existing bbolt file. It returns [ErrUnreadable] if it finds corruption that would make bbolt
// crash the process.
func Open(path string, o *bbolt.Options) (*bbolt.DB, error) {
	if err := rejectFatalCorruption(path, o); err != nil {
		return nil, err
	}
	db, _, err := openUnlessTruncated(path, o)
	return db, err
}

// Lock opens a bbolt file with an exclusive lock, so that the caller can read it while no other process can
// open it. The file must have passed [Check]. Unlike [Open], Lock accepts a file without a freelist, and does
// not write one.
func Lock(path string, timeout time.Duration) (*bbolt.DB, error) {
	db, _, err := openUnlessTruncated(path, &bbolt.Options{
		Timeout:        timeout,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	})
	return db, err
}

// openUnlessTruncated calls bbolt.Open after checking that the file is not truncated, and also returns the
// underlying file. If the file is replaced during the wait for the file lock, for example by a compaction, the
// replacement is opened instead.
func openUnlessTruncated(path string, o *bbolt.Options) (db *bbolt.DB, file *os.File, err error) {
	watched := *o
	watched.OpenFile = func(name string, flag int, mode os.FileMode) (*os.File, error) {
		file, err = os.OpenFile(name, flag, mode)
		if err != nil {
			return nil, err
		}
		return file, checkNotTruncated(file) // bbolt closes the file if this check fails
	}

	for {
		err = Read(func() (err error) {
			db, err = bbolt.Open(path, 0o600, &watched)
			return err
		})
		if err != nil {
			return nil, nil, err
		}

		opened, err := file.Stat()
		now, errNow := os.Stat(path)
		if err = errors.Join(err, errNow); err == nil && os.SameFile(opened, now) {
			return db, file, nil
		}
		if err := errors.Join(err, db.Close()); err != nil {
			return nil, nil, err
		}
	}
}

// checkNotTruncated returns page.ErrTruncated if a file is shorter than its meta page says. bbolt would mmap such a
// file and read past its end, which kills the process. A non-empty file that is not a bbolt database passes
// this check, because bbolt reports that case with a better error.
func checkNotTruncated(f *os.File) error {
	// Test that both meta pages are readable. bbolt reads them through its memory map, where an I/O error
	// causes a panic that leaves the file locked.
	if _, err := f.ReadAt(make([]byte, 2*PageSize), 0); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}

	newest, _ := page.ReadNewestMeta(f)
	// Get the file size only after reading the meta page. A running server may be growing the file, and an
	// older size compared with a newer meta page would look like truncation.
	info, err := f.Stat()
	if err != nil {
		return err
	}

	needs := int64(newest.PageCount) * newest.PageSize
	// An empty file counts as truncated. Otherwise bbolt would silently initialise it as a new database.
	if info.Size() == 0 {
		needs = page.MetaLen
	}
	if info.Size() < needs {
		return fmt.Errorf("%s is %w: it has %d bytes and needs %d",
			filepath.Base(f.Name()), page.ErrTruncated, info.Size(), needs)
	}
	return nil
}

func openForPageCheck(path string, o *bbolt.Options) (*bbolt.DB, *os.File, error) {
	return openUnlessTruncated(path, &bbolt.Options{ReadOnly: true, Timeout: o.Timeout})
}

// rejectFatalCorruption returns an error for corruption that would crash the process.
func rejectFatalCorruption(path string, o *bbolt.Options) error {
	db, file, err := openForPageCheck(path, o)
	if err != nil {
		return err
	}

	if problems := page.FindFatalProblems(file); len(problems) > 0 {
		err = fmt.Errorf("%w: %s; oncelog check tells more", ErrUnreadable, problems[0])
	}
	return errors.Join(err, db.Close())
}

// Check verifies every page of a bbolt file that no process has open, and returns one message per problem. If
// bbolt can safely read the file, Check also returns the database, opened read-only.
func Check(path string, o *bbolt.Options) (db *bbolt.DB, problems []string, err error) {
	db, file, err := openForPageCheck(path, o)
	switch {
	case errors.Is(err, page.ErrTruncated):
		return nil, []string{err.Error()}, nil
	case err != nil:
		return nil, nil, err
	}

	problems, isFatal := page.CheckAll(file, nil)
	if isFatal {
		problems = append(problems, "bbolt cannot read a file with such a page, so its contents were not examined")
		return nil, problems, db.Close()
	}
	return db, problems, nil
}

// errorFromReadPanic converts the value of a panic during a bbolt read into an error that matches ErrUnreadable.
func errorFromReadPanic(v any) error {
	// Report a fault in the memory-mapped file as a FaultError. The Go runtime's own message would misleadingly
	// blame a nil pointer.
	if fault, ok := v.(interface{ Addr() uintptr }); ok {
		return &FaultError{Addr: fault.Addr()}
	}
	return fmt.Errorf("%w: %v", ErrUnreadable, v)
}

// FaultError reports a memory fault while reading the memory-mapped bbolt file. It matches [ErrUnreadable]. If
// Addr lies within the file, the cause is a disk read error.
type FaultError struct{ Addr uintptr }

// Error describes the fault.
func (e *FaultError) Error() string {
	return ErrUnreadable.Error() + ": a page is missing, or leads outside the file"
}

// Is matches ErrUnreadable.
func (e *FaultError) Is(target error) bool { return target == ErrUnreadable }

// Read runs fn, which reads from a bbolt file, and converts any panic or memory fault into an error that
// matches [ErrUnreadable].
func Read(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = errorFromReadPanic(v)
		}
	}()
	return fn()
}

// Rewrite writes the newest meta page of a bbolt file again, and syncs it. After a failed fsync, that page may
// be in the operating system's page cache but not on disk.
func Rewrite(path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	newest, ok := page.ReadNewestMeta(f)
	if !ok {
		return fmt.Errorf("%w: there is no intact meta page", ErrUnreadable)
	}
	if _, err := f.WriteAt(newest.Raw, newest.FileOffset); err != nil {
		return err
	}
	return f.Sync()
}
