//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package host

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// HasStandby reports whether a running standby has set its [StandbyMark] on a directory.
func HasStandby(dir string) bool {
	// The lock is shared, so that two commands that look at the same time do not take each other for a standby.
	f, err := tryLock(dir, syscall.LOCK_SH)
	if err == nil {
		f.Close() //nolint:errcheck // nothing was written
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// lockDirectory returns the locked directory, or nil. It tries a few times, because HasStandby holds the lock for a moment.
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

// KeepServersOut keeps servers from opening a store's file until f is closed. It returns false if one has it open already.
func KeepServersOut(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}
