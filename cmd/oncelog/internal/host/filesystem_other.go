//go:build !linux && !darwin && !windows

package host

// isNonLocal always returns false, because detection of network file systems is not implemented on this platform.
func isNonLocal(string) bool { return false }
