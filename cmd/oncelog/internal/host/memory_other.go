//go:build !linux

package host

import "math"

// machineMemory returns math.MaxInt64, meaning no limit, because the amount of RAM is detected only on Linux.
func machineMemory() int64 { return math.MaxInt64 }

func memoryResourceLimit() int64 { return math.MaxInt64 }
