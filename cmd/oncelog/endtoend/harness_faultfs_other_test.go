//go:build !linux

package endtoend

// serveFaults does nothing: disks with faults are for Linux.
func serveFaults() {}
