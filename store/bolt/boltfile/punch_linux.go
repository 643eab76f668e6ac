package boltfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// punchHole makes a range of a file read as zeros and take no space. It fails with [errors.ErrUnsupported] on a file
// system without holes.
func punchHole(f *os.File, from, length int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, length)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, unix.EPERM), errors.Is(err, unix.EINVAL):
			// Some sandboxes and file systems return EPERM or EINVAL when they do not support hole punching.
			return errors.ErrUnsupported
		case !errors.Is(err, unix.EINTR):
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// nextDataExtent returns the first allocated byte range at or after from, or an empty range if there is none.
// If the file system cannot report holes, the rest of the file counts as allocated.
func nextDataExtent(f *os.File, from, size int64) extent {
	data, err := f.Seek(from, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return extent{}
	}
	if err == nil {
		from = max(data, from)
	}

	if hole, err := f.Seek(from, unix.SEEK_HOLE); err == nil && hole > from {
		size = min(size, hole)
	}
	return extent{from, size}
}
