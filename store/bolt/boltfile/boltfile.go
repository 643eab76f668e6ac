// Package boltfile opens bbolt files that may be damaged. bbolt trusts its pages. A damaged one can make
// it panic or read from a wrong address. If a branch leads back to itself, bbolt recurses until the
// stack is full and the process ends. So this package walks the trees first, with plain reads and a
// limit on everything.
package boltfile

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"
)

// ErrUnreadable means that pages of a file are damaged or cannot be read.
var ErrUnreadable = errors.New("the store file cannot be read")

// Open opens an existing file. It fails with ErrUnreadable if the file would end the process.
func Open(path string, o *bbolt.Options) (*bbolt.DB, error) {
	if err := rejectFatalCorruption(path, o); err != nil {
		return nil, err
	}
	db, _, err := openWithLengthCheck(path, o)
	return db, err
}

// Lock opens a file in which [Check] has found no problem, to read it while no other process can open it.
// Unlike [Open], it accepts a file without a list of free pages, and does not write one.
func Lock(path string, timeout time.Duration) (*bbolt.DB, error) {
	db, _, err := openWithLengthCheck(path, &bbolt.Options{Timeout: timeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType})
	return db, err
}

// openWithLengthCheck is like bbolt.Open, but checks the length of the file first. If the file is replaced while it waits
// for the lock, as by a compaction, it opens the new one. It also returns the file.
func openWithLengthCheck(path string, o *bbolt.Options) (db *bbolt.DB, file *os.File, err error) {
	watched := *o
	watched.OpenFile = func(name string, flag int, mode os.FileMode) (*os.File, error) {
		if file, err = os.OpenFile(name, flag, mode); err == nil {
			err = checkNotTruncated(file) // if it fails, bbolt closes the file
		}
		return file, err
	}
	for {
		err = Read(func() (err error) { db, err = bbolt.Open(path, 0o600, &watched); return err })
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

// openForPageCheck opens a file for reading, and begins to walk over its pages.
func openForPageCheck(path string, o *bbolt.Options) (*bbolt.DB, *pageWalker, error) {
	db, file, err := openWithLengthCheck(path, &bbolt.Options{ReadOnly: true, Timeout: o.Timeout})
	if err != nil {
		return nil, nil, err
	}
	return db, newPageWalker(file), nil
}

// rejectFatalCorruption refuses a file with damage that would end the process. Other damage only causes errors when it
// is read.
func rejectFatalCorruption(path string, o *bbolt.Options) error {
	db, w, err := openForPageCheck(path, o)
	if err != nil {
		return err
	}
	w.maxPagesPerTree = maxStartupPagesPerTree
	w.checkTree(listOfBuckets, w.root, true)
	if w.problems = nil; w.fatalProblem != "" { // other problems of the trees cause errors later
		w.problems = []string{w.fatalProblem}
	}
	w.checkFreelist() // bbolt allocates memory for the length of the list, and writes to the pages in it
	if len(w.problems) > 0 {
		err = fmt.Errorf("%w: %s; oncelog check tells more", ErrUnreadable, w.problems[0])
	}
	return errors.Join(err, db.Close())
}

// Check examines all pages of a file that no process has open. It returns a sentence for each fault. If
// bbolt can read the file, it also returns it, open for reading.
func Check(path string, o *bbolt.Options) (db *bbolt.DB, problems []string, err error) {
	db, w, err := openForPageCheck(path, o)
	switch {
	case errors.Is(err, errTruncated):
		return nil, []string{err.Error()}, nil
	case err != nil:
		return nil, nil, err
	}
	if w.checkAllPages(); w.fatalProblem != "" {
		return nil, append(w.problems, "bbolt cannot read a file with such a page, so its contents were not examined"), db.Close()
	}
	return db, w.problems, nil
}

// readPanicToError returns the error for a panic during a read.
func readPanicToError(v any) error {
	if fault, ok := v.(interface{ Addr() uintptr }); ok { // its own text is about pointers
		return &FaultError{Addr: fault.Addr()}
	}
	return fmt.Errorf("%w: %v", ErrUnreadable, v)
}

// FaultError is an ErrUnreadable for an address that cannot be read. If the file is that long, the disk
// has failed to read it.
type FaultError struct{ Addr uintptr }

// Error describes the fault.
func (e *FaultError) Error() string {
	return ErrUnreadable.Error() + ": a page is missing, or leads outside the file"
}

// Is matches ErrUnreadable.
func (e *FaultError) Is(target error) bool { return target == ErrUnreadable }

// Read runs fn, which reads a file, and returns an error if bbolt panics.
func Read(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = readPanicToError(v)
		}
	}()
	return fn()
}

// Rewrite writes the newest meta page of a file again, and syncs it. If an earlier sync failed, the page
// may be in the system's memory but not on disk.
func Rewrite(path string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	newest, ok := readNewestMetaPage(f)
	if !ok {
		return fmt.Errorf("%w: there is no intact meta page", ErrUnreadable)
	}
	if _, err := f.WriteAt(newest.raw, newest.fileOffset); err != nil {
		return err
	}
	return f.Sync()
}
