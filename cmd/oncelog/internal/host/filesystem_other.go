//go:build !linux && !darwin && !windows

package host

// nonLocalFileSystemName returns "", because the type of a file system is not detected on these systems.
func nonLocalFileSystemName(string) string { return "" }
