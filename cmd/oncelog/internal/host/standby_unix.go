//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package host

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// HasStandby reports whether a running standby server holds the lock on a data directory; see [StandbyMark].
func HasStandby(dir string) bool {
	// Probe with a shared lock, so that two commands that check at the same time do not mistake each other for
	// a standby.
	f, err := tryLock(dir, syscall.LOCK_SH)
	if err == nil {
		f.Close() //nolint:errcheck // the directory was opened only to lock it
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// lockDirectory takes an exclusive flock on dir, and returns the open directory, or nil on failure. It retries
// a few times, because HasStandby in another process may hold the lock briefly.
func lockDirectory(dir string) *os.File {
	for range 10 {
		if f, err := tryLock(dir, syscall.LOCK_EX); !errors.Is(err, syscall.EWOULDBLOCK) {
			return f
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

func tryLock(dir string, how int) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// KeepServersOut takes a shared lock on the bbolt file f, which prevents a server from opening it until f is
// closed. It returns false if a server already has the file open.
func KeepServersOut(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}
