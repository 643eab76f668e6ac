//go:build !linux && !darwin && !windows

package host

// sharedFileSystem returns "", because the type of a file system is not detected on these systems.
func sharedFileSystem(string) string { return "" }
