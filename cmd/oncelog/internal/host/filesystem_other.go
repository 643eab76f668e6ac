//go:build !linux && !darwin && !windows

package host

// nonLocalFileSystemName always returns "", because detection of network file systems is not implemented on
// this platform.
func nonLocalFileSystemName(string) string { return "" }
