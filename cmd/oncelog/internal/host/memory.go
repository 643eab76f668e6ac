package host

import (
	"bytes"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"sync"
)

// MemoryLimit returns how many bytes of memory the process may use: the lowest of GOMEMLIMIT, the cgroup limit
// and the machine's RAM, ignoring any that are unknown.
//
// The result is computed once, so it does not change when the server later lowers the Go runtime's memory
// limit.
var MemoryLimit = sync.OnceValue(func() int64 {
	return min(debug.SetMemoryLimit(-1), cgroupMemoryLimit("/proc/self/cgroup", "/sys/fs/cgroup"), machineMemory())
})

// AllocationLimit is like [MemoryLimit], but also takes the limits of ulimit -d and ulimit -v into account. Those
// count memory as soon as it is allocated, even if it is never used.
func AllocationLimit() int64 { return min(MemoryLimit(), memoryResourceLimit()) }

// cgroupMemoryLimit returns the lowest memory limit, in bytes, of the process's cgroup and its ancestors, or
// math.MaxInt64 if there is none. self is the path of /proc/self/cgroup, and root is the cgroup mount point.
func cgroupMemoryLimit(self, root string) int64 {
	limit := int64(math.MaxInt64)
	text, err := os.ReadFile(self)
	if err != nil {
		return limit
	}

	for line := range bytes.Lines(text) {
		_, line, _ = bytes.Cut(bytes.TrimSpace(line), []byte(":"))
		controllers, group, _ := bytes.Cut(line, []byte(":"))
		tree, file := root, "memory.max"
		if string(controllers) == "memory" { // cgroup v1 keeps the limit in a different file
			tree, file = path.Join(root, "memory"), "memory.limit_in_bytes"
		} else if len(controllers) > 0 {
			continue
		}

		for at := path.Clean("/" + string(group)); ; at = path.Dir(at) {
			if text, err := os.ReadFile(path.Join(tree, at, file)); err == nil {
				// A cgroup without a memory limit has "max" in the file, which fails to parse and is ignored.
				if n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64); err == nil {
					limit = min(limit, n)
				}
			}
			if at == "/" {
				break
			}
		}
	}
	return limit
}
