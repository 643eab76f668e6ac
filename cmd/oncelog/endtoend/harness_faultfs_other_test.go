//go:build !linux

package endtoend

// serveFaults does nothing: the fault-injecting file system needs Linux.
func serveFaults() {}
