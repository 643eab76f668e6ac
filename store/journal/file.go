package journal

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
)

const growth = 1 << 20 // the unit in which files grow

// Files are the names of the journal's files.
var Files = [...]string{"journal.0", "journal.1", "journal.2"}

var zeros [growth]byte

// file is one of the journal's files.
type file struct {
	*os.File
	size atomic.Int64 // in whole pages. All are written in advance, so that syncing a frame changes no metadata
	last uint64       // the highest group in it

	unwiped atomic.Bool // see StartWiping
}

func openFile(path string, flag int) (*file, error) {
	f, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	out := &file{File: f}
	out.size.Store(info.Size() / pageSize * pageSize)
	return out, nil
}

// idAt reads the ID at an offset. In a page that was never written, it is all zeros.
func (f *file) idAt(off int64) (id ID, err error) {
	if off < f.size.Load() {
		_, err = f.ReadAt(id[:], off)
	}
	return id, err
}

// begin gives a new file its ID, and room for the first groups.
func (f *file) begin(id ID) error {
	if err := f.grow(growth); err != nil {
		return err
	}
	return f.put(id[:], 0)
}

// grow fills the file with zeros up to at least size. It does not sync. If the disk is full, the file
// does not change.
func (f *file) grow(size int64) error {
	old := f.size.Load()
	size = roundUp(size, growth)
	for off := old; off < size; {
		n, err := f.WriteAt(zeros[:min(growth, size-off)], off)
		if IsFull(err) {
			if err := f.Truncate(old); err != nil {
				return err
			}
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		if err != nil {
			return err
		}
		off += int64(n)
	}
	f.size.Store(max(old, size))
	return nil
}

// put writes and syncs. ErrNoSpace means that nothing was written. Some file systems need free space
// even to overwrite a page.
func (f *file) put(b []byte, off int64) error {
	n, err := f.WriteAt(b, off)
	if IsFull(err) {
		// The frame may be valid although only part of it was written, because the rest may be zeros.
		_, errVoid := f.WriteAt(zeros[:pageSize], off)
		if errVoid == nil {
			errVoid = f.sync()
		}
		if errVoid == nil || n == 0 && IsFull(errVoid) {
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		return errVoid
	}
	if err != nil {
		return err
	}
	return f.sync()
}

// SyncDir makes sure that new files in a directory are on disk.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" { // which cannot sync directories
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
