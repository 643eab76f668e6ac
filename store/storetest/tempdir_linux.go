package storetest

import (
	"os"
	"slices"
	"strings"
	"syscall"
)

// InMemory makes the temporary directories of tests lie in memory, where a sync takes no time. They
// stay on the disk if TMPDIR is set, for a benchmark, and if there is little room or no program may
// run there, as in containers.
func InMemory() {
	const variable, tmpfsDir, minFreeBytes, noExec = "TMPDIR", "/dev/shm", 2 << 30, 8
	benchmark := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
	var fs syscall.Statfs_t
	if os.Getenv(variable) != "" || benchmark || syscall.Statfs(tmpfsDir, &fs) != nil || fs.Flags&noExec != 0 ||
		fs.Bavail*uint64(fs.Bsize) < minFreeBytes {
		return
	}
	if err := os.Setenv(variable, tmpfsDir); err != nil {
		panic(err)
	}
}
