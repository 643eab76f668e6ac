package journal

import (
	"errors"
	"os"
	"syscall"
)

// sync waits until everything written is on disk. Unlike Sync, it does not write the time of the last
// change, which would take another write.
func (f *logFile) sync() error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
		}
	}
}
