package host

import (
	"math"

	"golang.org/x/sys/unix"
)

// machineMemory returns the machine's total RAM in bytes, or math.MaxInt64 if it is unknown. It uses
// sysinfo(2), because systemd can hide /proc/meminfo (ProcSubset=pid).
func machineMemory() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return math.MaxInt64
	}
	return int64(info.Totalram) * int64(info.Unit)
}

func memoryResourceLimit() int64 {
	lowest := uint64(math.MaxInt64)
	for _, resource := range []int{unix.RLIMIT_DATA, unix.RLIMIT_AS} {
		var limit unix.Rlimit
		if unix.Getrlimit(resource, &limit) == nil {
			lowest = min(lowest, limit.Cur)
		}
	}
	return int64(lowest)
}
