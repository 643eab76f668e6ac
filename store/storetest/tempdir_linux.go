package storetest

import (
	"os"
	"slices"
	"strings"
	"syscall"
)

// InMemory points TMPDIR at /dev/shm, so that the tests' temporary directories are in memory, where fsync is
// instant. It does nothing if TMPDIR is already set, if benchmarks are being run, or if /dev/shm has less than
// 2 GiB free or is mounted noexec, as is common in containers.
func InMemory() {
	const (
		variable     = "TMPDIR"
		tmpfsDir     = "/dev/shm"
		minFreeBytes = 2 << 30
		noExec       = 8
	)

	benchmark := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
	if os.Getenv(variable) != "" || benchmark {
		return
	}

	var fs syscall.Statfs_t
	if syscall.Statfs(tmpfsDir, &fs) != nil || fs.Flags&noExec != 0 || fs.Bavail*uint64(fs.Bsize) < minFreeBytes {
		return
	}

	if err := os.Setenv(variable, tmpfsDir); err != nil {
		panic(err)
	}
}
