package scan

import (
	"fmt"
	"os"
)

// Each page of the memory map that has been read stays mapped. It then counts as resident memory, and its page tables
// take 2 MiB for each GiB, which the kernel cannot reclaim. Releasing the map does not evict the pages from the page
// cache, so reading them again only costs minor faults.
const (
	// releaseEveryBytes is how much one cursor reads before it releases the map.
	releaseEveryBytes = 64 << 20
	// maxMappedBytes is how much may stay mapped after many short transactions.
	maxMappedBytes = 256 << 20
)

// IsTooMuchMapped reports whether the process has so many pages of files mapped that the store should release its
// memory map. It returns false on systems that cannot tell.
func IsTooMuchMapped() bool {
	sizes, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return false
	}

	var total, resident, ofFiles int64 // in pages
	_, err = fmt.Sscan(string(sizes), &total, &resident, &ofFiles)
	return err == nil && ofFiles*int64(os.Getpagesize()) > maxMappedBytes
}
