//go:build unix

package disk

import (
	"io/fs"
	"syscall"
)

const canWatchFiles = true

// linkCount returns the number of names that a file has, or 0 if the file system does not say.
func linkCount(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(st.Nlink) //nolint:unconvert // the type depends on the system
	}
	return 0
}
