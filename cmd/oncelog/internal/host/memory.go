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

// MemoryLimit is how much memory the process may use: the lowest of GOMEMLIMIT, the limit of its
// cgroup and the memory of the machine, as far as they are known.
//
// It does not change, although the server lowers the limit of its heap.
var MemoryLimit = sync.OnceValue(func() int64 {
	return min(debug.SetMemoryLimit(-1), cgroupMemoryLimit("/proc/self/cgroup", "/sys/fs/cgroup"), machineMemory())
})

// cgroupMemoryLimit is the lowest limit of the process's cgroup and its parents.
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
		if string(controllers) == "memory" { // version 1
			tree, file = path.Join(root, "memory"), "memory.limit_in_bytes"
		} else if len(controllers) > 0 {
			continue
		}
		for at := path.Clean("/" + string(group)); ; at = path.Dir(at) {
			if text, err := os.ReadFile(path.Join(tree, at, file)); err == nil {
				if n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64); err == nil { // otherwise it is "max"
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
