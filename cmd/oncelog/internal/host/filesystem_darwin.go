package host

import (
	"strings"

	"golang.org/x/sys/unix"
)

// nonLocalFileSystemName returns the name of the network or user-space file system that holds path. It returns
// "" if the file system is local or cannot be determined.
func nonLocalFileSystemName(path string) string {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return ""
	}
	name := strings.ToLower(unix.ByteSliceToString(st.Fstypename[:]))
	if st.Flags&unix.MNT_LOCAL == 0 || strings.Contains(name, "fuse") || strings.Contains(name, "virtiofs") {
		return name
	}
	return ""
}
