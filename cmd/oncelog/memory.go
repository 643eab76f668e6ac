package main

import (
	"bytes"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"sync"
)

// requestMemory is how much memory requests may use, in bytes. set is the value of the flag; 0
// means the default.
func requestMemory(set int64) int64 {
	const least, most = 64 << 20, 512 << 20
	if set > 0 {
		return set
	}
	return min(max(memoryLimit()/8, least), most)
}

// maxBodyBytes is the limit on a request body. set is the value of the flag; 0 means the default for this much memory.
// Measured: a malformed body can take 16 times its size while it is decoded.
func maxBodyBytes(set, memory int64) int64 {
	const least, most = 2 << 20, 16 << 20
	if set > 0 {
		return set
	}
	if memory < 512<<20 { // the memory for requests does not shrink any further, so more bodies are decoded at once
		return max(memory/64, least)
	}
	return most
}

// maxConnections is the limit on connections. set is the value of the flag; 0 means the default.
// Measured: an idle connection takes 28 KiB. The worst case is 320 KiB, with an unfinished header of many small
// fields. Twice that leaves room for all else, and for garbage. The system takes up to 512 KiB more; see socketBuffer.
func maxConnections(set int) int {
	const least, most, memoryEach = 256, 65536, 640<<10 + 4*socketBuffer
	n := int64(set)
	if n == 0 {
		n = min(max(memoryLimit()/3*2/memoryEach, least), most)
	}
	return int(min(n, openFiles()/4*3)) // beyond that, connections of strangers could no longer be replaced
}

// maxProducers is how many producers the store remembers, counted in each partition. set is the value
// of the flag; 0 means the default: they may take a quarter of the memory.
func maxProducers(set int64) int64 {
	const least, memoryEach = 100_000, 512
	if set > 0 {
		return set
	}
	return max(memoryLimit()/4/memoryEach, least)
}

// memoryLimit is how much memory the process may use: the lowest of GOMEMLIMIT, the limit of its
// cgroup and the memory of the machine, as far as they are known.
//
// It does not change, although the server lowers the limit of its heap.
var memoryLimit = sync.OnceValue(func() int64 {
	return min(debug.SetMemoryLimit(-1), cgroupMemory("/proc/self/cgroup", "/sys/fs/cgroup"), machineMemory())
})

// cgroupMemory is the lowest limit of the process's cgroup and its parents.
func cgroupMemory(self, root string) int64 {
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
				if n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64); err == nil { // or it is "max"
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
