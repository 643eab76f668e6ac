//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// AsOwner switches from root to the owner of a directory, or of its parent if it does not exist yet, and
// returns the path under which the directory is then reachable. Otherwise, links that the owner has put there
// could make root change files that the owner cannot. It also makes new files belong to the right user.
//
// It first makes the directory the working directory: systemd keeps the directory of a dynamic
// user in a place that only root can enter, and whoever owns a directory above it could replace it.
func AsOwner(dir string) (string, error) {
	if os.Geteuid() != 0 {
		return dir, nil
	}
	dir = filepath.Clean(dir) // as it will be in the paths of its files
	d, err := OpenInside(dir)
	if errors.Is(err, fs.ErrNotExist) && dir != "." {
		return switchToParentDirOwner(dir)
	}
	if err != nil {
		return "", err
	}
	defer d.Close() //nolint:errcheck // it was only looked at
	info, err := d.Stat()
	if err != nil {
		return "", err
	}
	owner := unixStat(info)
	if owner.Uid == 0 && !isControlledOnlyByRoot(info) {
		return "", fmt.Errorf("other users can write to %s, and could mislead root with links; run this as the server's user, make that user the owner, or run chmod go-w on it", dir)
	}
	if untrusted, _, err := splitAtUntrustedDir(dir); owner.Uid == 0 && untrusted == "" {
		return dir, err
	}
	if err := d.Chdir(); err != nil || owner.Uid == 0 {
		return ".", err
	}
	const nogroup = 65534 // instead of root's, which chown USER leaves in place
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(int(cmp.Or(owner.Gid, nogroup))), syscall.Setuid(int(owner.Uid))); err != nil {
		return "", fmt.Errorf("switch to the owner of %s, user %d: %w", dir, owner.Uid, err)
	}
	return ".", nil
}

// switchToParentDirOwner is AsOwner for a directory that was not found.
func switchToParentDirOwner(given string) (string, error) {
	parent, err := AsOwner(filepath.Dir(given))
	dir := filepath.Join(parent, filepath.Base(given))
	if err != nil || os.Geteuid() != 0 {
		return dir, err
	}
	if _, err := os.Lstat(dir); err == nil { // its owner may have hidden it for a moment
		return "", fmt.Errorf("%s is a link to a missing directory, or has just been moved; create the directory and try again", given)
	}
	info, err := os.Stat(parent)
	if err == nil && info.Mode()&stickyWorldWritable == stickyWorldWritable {
		return dir, os.Mkdir(dir, 0o700) // before somebody else does
	}
	return dir, nil
}

// stickyWorldWritable is the mode of directories such as /tmp. There, nobody can replace the files of others.
const stickyWorldWritable = fs.ModeSticky | 0o002

// isControlledOnlyByRoot reports whether nobody but root controls a directory. Access control lists show in the bits of the group.
func isControlledOnlyByRoot(info fs.FileInfo) bool {
	return unixStat(info).Uid == 0 && (info.Mode()&0o022 == 0 || info.Mode()&stickyWorldWritable == stickyWorldWritable)
}

func unixStat(info fs.FileInfo) *syscall.Stat_t {
	return info.Sys().(*syscall.Stat_t) //nolint:errcheck,forcetypeassert // these systems have no other
}

// OpenInside opens a file or directory for reading. If the way there leads through a directory of somebody else, root
// follows no links from there on: the server's user could put one there, and would get a copy of root's file, or a
// token for another user's server.
func OpenInside(path string) (*os.File, error) {
	if os.Geteuid() != 0 {
		return os.Open(path)
	}
	dir, rest, err := splitAtUntrustedDir(path)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(cmp.Or(dir, path))
	if err != nil || dir == "" {
		return f, err
	}
	for name := range strings.SplitSeq(filepath.Clean(rest), "/") {
		next := filepath.Join(f.Name(), name)
		fd, err := unix.Openat(int(f.Fd()), name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		_ = f.Close() // it was only looked at
		if errors.Is(err, unix.ELOOP) {
			return nil, fmt.Errorf("root does not follow the link %s, which another user may have put there; give the real path", next)
		}
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: next, Err: err}
		}
		f = os.NewFile(uintptr(fd), next)
	}
	return f, nil
}

// BehindOwnLinks returns where the links of root lead, if that is into the directory of somebody else; otherwise path.
func BehindOwnLinks(path string) string {
	if dir, rest, _ := splitAtUntrustedDir(path); os.Geteuid() == 0 && dir != "" {
		return filepath.Join(dir, rest)
	}
	return path
}

// splitAtUntrustedDir splits a path after the first directory that others than root control. It follows the links before that.
// dir is "" if there is none.
func splitAtUntrustedDir(path string) (dir, rest string, err error) {
	const maxLinks = 255 // more than any system follows
	if rest, err = Absolute(path); err != nil {
		return "", "", err
	}
	dir = "/"
	for links := 0; rest != "" && links < maxLinks; {
		info, err := os.Stat(dir)
		if err != nil {
			return "", "", err
		}
		if !isControlledOnlyByRoot(info) {
			return dir, "./" + rest, nil
		}
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next := filepath.Join(dir, name)
		link, err := os.Lstat(next)
		if err != nil && info.Mode()&stickyWorldWritable == stickyWorldWritable { // anybody could create it before it is opened
			return "", "", err
		}
		if err != nil { // also for a pipe behind /dev/stdin
			break
		}
		if info.Mode()&stickyWorldWritable == stickyWorldWritable && unixStat(link).Uid != 0 { // its owner can replace it at any time
			return dir, name + "/" + rest, nil
		}
		if link.Mode()&fs.ModeSymlink == 0 {
			dir = next
			continue
		}
		target, err := os.Readlink(next)
		if err != nil {
			return "", "", err
		}
		if filepath.IsAbs(target) {
			dir = "/"
		}
		rest, links = strings.TrimSuffix(target+"/"+rest, "/"), links+1
	}
	return "", "", nil //nolint:nilerr // opening the path says why it cannot be reached
}

// Absolute is like [filepath.Abs], but keeps the meaning of .. after a link, also one in $PWD.
func Absolute(path string) (string, error) {
	if filepath.IsAbs(path) {
		return path, nil
	}
	dir, err := syscall.Getwd()
	for path == ".." || strings.HasPrefix(path, "../") {
		dir, path = filepath.Dir(dir), strings.TrimLeft(path[2:], "/")
	}
	return dir + "/" + path, err
}

// OpenFiles is how many files the process may have open.
func OpenFiles() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt64
	}
	return int64(min(uint64(limit.Cur), math.MaxInt64)) //nolint:unconvert // it is signed on some systems
}
