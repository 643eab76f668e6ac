package host

import (
	"strings"

	"golang.org/x/sys/unix"
)

// isNonLocal reports whether path is known to be on a network or user-space file system.
func isNonLocal(path string) bool {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return false
	}

	name := strings.ToLower(unix.ByteSliceToString(st.Fstypename[:]))
	return st.Flags&unix.MNT_LOCAL == 0 || strings.Contains(name, "fuse") || strings.Contains(name, "virtiofs")
}
