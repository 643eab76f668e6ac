package journal

import (
	"errors"
	"os"
	"syscall"
)

// sync flushes the file's data to disk with fdatasync. Unlike fsync, that skips the modification time, which
// would cost a second disk write.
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
