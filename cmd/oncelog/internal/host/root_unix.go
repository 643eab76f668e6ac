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

// AsOwner drops root privileges by switching to the user who owns dir, or who owns its parent if dir does not
// exist yet. It returns the path to use for the directory from then on, and does nothing unless the process
// runs as root. Without the switch, the owner could plant symlinks that trick root into changing other files,
// and new files would belong to the wrong user.
//
// Before switching, AsOwner makes dir the working directory. The original path may become unusable: systemd
// keeps a DynamicUser's directory under one that only root can enter, and the owner of any ancestor directory
// could replace dir.
func AsOwner(dir string) (string, error) {
	if os.Geteuid() != 0 {
		return dir, nil
	}

	// Clean the path first. Callers open files in dir through filepath.Join, which removes ".." lexically, and
	// the ownership check must apply to the same directory.
	dir = filepath.Clean(dir)
	d, err := OpenInside(dir)
	if errors.Is(err, fs.ErrNotExist) && dir != "." {
		return switchToParentDirOwner(dir)
	}
	if err != nil {
		return "", err
	}
	defer d.Close() //nolint:errcheck // the directory was opened read-only

	info, err := d.Stat()
	if err != nil {
		return "", err
	}
	owner := unixStat(info)
	if owner.Uid == 0 && !isControlledOnlyByRoot(info) {
		return "", fmt.Errorf("other users can write to %s, and could mislead root with links; "+
			"run this as the server's user, make that user the owner, or run chmod go-w on it", dir)
	}

	if untrusted, _, err := splitAtUntrustedDir(dir); owner.Uid == 0 && untrusted == "" {
		return dir, err
	}
	if err := d.Chdir(); err != nil || owner.Uid == 0 {
		return ".", err
	}

	// "chown USER" leaves a directory's group as root. In that case, switch to the group nogroup, so that the
	// process does not keep root's group.
	const nogroup = 65534
	group := int(cmp.Or(owner.Gid, nogroup))
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(group), syscall.Setuid(int(owner.Uid))); err != nil {
		return "", fmt.Errorf("switch to the owner of %s, user %d: %w", dir, owner.Uid, err)
	}
	return ".", nil
}

// switchToParentDirOwner drops root privileges for a directory that does not exist yet, by switching to the
// owner of its parent. It returns the path to use for the directory from then on.
func switchToParentDirOwner(given string) (string, error) {
	parent, err := AsOwner(filepath.Dir(given))
	dir := filepath.Join(parent, filepath.Base(given))
	if err != nil || os.Geteuid() != 0 {
		return dir, err
	}

	// Opening the directory has just failed with "not found". If Lstat finds it now, it is either a dangling
	// symlink, or an attacker moved it away briefly so that the process would keep root privileges.
	if _, err := os.Lstat(dir); err == nil {
		return "", fmt.Errorf("%s is a link to a missing directory, or has just been moved; "+
			"create the directory and try again", given)
	}

	info, err := os.Stat(parent)
	if err == nil && info.Mode()&stickyWorldWritable == stickyWorldWritable {
		// In a world-writable directory such as /tmp, create dir at once, before another user can.
		return dir, os.Mkdir(dir, 0o700)
	}
	return dir, nil
}

// stickyWorldWritable holds the mode bits of directories such as /tmp, where any user can create files but
// cannot replace those of other users.
const stickyWorldWritable = fs.ModeSticky | 0o002

// isControlledOnlyByRoot reports whether root owns a directory and no other user can replace root's files in
// it. ACLs need no separate check, because write access through an ACL shows up in the group permission bits.
func isControlledOnlyByRoot(info fs.FileInfo) bool {
	return unixStat(info).Uid == 0 && (info.Mode()&0o022 == 0 || info.Mode()&stickyWorldWritable == stickyWorldWritable)
}

func unixStat(info fs.FileInfo) *syscall.Stat_t {
	return info.Sys().(*syscall.Stat_t) //nolint:errcheck // Sys always returns a *Stat_t on these platforms
}

// OpenInside opens a file or directory for reading, and protects root from symlink attacks. When running as
// root, it follows no symlinks once the path has entered a directory that another user controls. Otherwise the
// server's user could plant a symlink there to obtain a copy of one of root's files, or a token for another
// user's server.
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
		_ = f.Close() // the directory was opened read-only, so a close error is harmless
		if errors.Is(err, unix.ELOOP) {
			return nil, fmt.Errorf("root does not follow the link %s, which another user may have put there; "+
				"give the real path", next)
		}
		if err != nil {
			return nil, &fs.PathError{Op: "open", Path: next, Err: err}
		}
		f = os.NewFile(uintptr(fd), next)
	}
	return f, nil
}

// BehindOwnLinks resolves the trusted symlinks in path, which are those before the first directory that a
// non-root user controls. It returns path unchanged if there is no such directory, or if the process does not
// run as root.
func BehindOwnLinks(path string) string {
	if dir, rest, _ := splitAtUntrustedDir(path); os.Geteuid() == 0 && dir != "" {
		return filepath.Join(dir, rest)
	}
	return path
}

// splitAtUntrustedDir splits path after the first directory that a non-root user controls, resolving the
// symlinks that come before that directory. dir is "" if the path leads through no such directory.
func splitAtUntrustedDir(path string) (dir, rest string, err error) {
	const maxLinks = 255 // stops symlink loops; higher than any operating system's own limit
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
		// A missing entry in a world-writable directory is an error, because any user could create it between
		// this check and the open.
		if err != nil && info.Mode()&stickyWorldWritable == stickyWorldWritable {
			return "", "", err
		}
		// A path component is missing from a directory that only root can write to. That is safe, so leave any
		// error to the caller's open. The open may even succeed, as when /dev/stdin links to a pipe.
		if err != nil {
			break
		}

		// In a directory such as /tmp, an entry that a non-root user owns is untrusted, because that user can
		// replace it at any time.
		if info.Mode()&stickyWorldWritable == stickyWorldWritable && unixStat(link).Uid != 0 {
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
		rest = strings.TrimSuffix(target+"/"+rest, "/")
		links++
	}
	return "", "", nil //nolint:nilerr // the caller gets the error when it opens the path
}

// Absolute returns path as an absolute path. Unlike [filepath.Abs], it resolves only leading ".." elements and
// does not use $PWD, because removing ".." lexically gives the wrong directory if a symlink precedes it.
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

// OpenFiles returns the process's limit on open file descriptors (RLIMIT_NOFILE), or math.MaxInt64 if it is
// unknown.
func OpenFiles() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt64
	}
	return int64(min(uint64(limit.Cur), math.MaxInt64)) //nolint:unconvert // limit.Cur is signed on some platforms
}
