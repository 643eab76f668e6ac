//go:build !linux

package storetest

// InMemory does nothing: only Linux has a folder in memory.
func InMemory() {}
