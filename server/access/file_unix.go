//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package access

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
)

// lock waits for an exclusive lock on the lock file. unlock does not remove the file: other
// processes may be waiting for a lock on it.
func lock(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX)
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	locked, err := f.Stat()
	if now, errNow := os.Stat(path); err != nil || errNow != nil || !os.SameFile(locked, now) { // it was removed meanwhile
		f.Close() //nolint:errcheck // nothing was written
		return lock(path)
	}
	return func() { f.Close() }, nil //nolint:errcheck // nothing was written
}

// keepOwner lets those read f who can read the file at path, which f is about to replace: its owner, if root runs
// `oncelog token`, its group, and others. Otherwise, the server might not notice a revocation.
func keepOwner(f *os.File, path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	owner, readers := -1, info.Mode().Perm()&0o044
	st, ok := info.Sys().(*syscall.Stat_t)
	if ok && os.Geteuid() == 0 {
		owner = int(st.Uid)
	}
	if ok && (owner >= 0 || readers != 0) {
		err = f.Chown(owner, int(st.Gid))
	}
	if err != nil {
		return fmt.Errorf("the new %s cannot have the owner and group of the old one; change its group with chgrp, or run chmod 600 if only its owner reads it: %w", path, err)
	}
	return f.Chmod(0o600 | readers)
}

// replaceFile replaces the file atomically and durably.
func replaceFile(path string, text []byte) error {
	dir := filepath.Dir(path)
	t, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer t.Cleanup() //nolint:errcheck // does nothing after success; after a failure that error is returned
	if err := keepOwner(t.File, path); err != nil {
		return err
	}
	if _, err := t.Write(text); err != nil {
		return err
	}
	if err := t.CloseAtomicallyReplace(); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
