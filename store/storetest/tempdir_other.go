//go:build !linux

package storetest

// InMemory does nothing on this system. On Linux, it moves the tests' temporary directories to /dev/shm.
func InMemory() {}
