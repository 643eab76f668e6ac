//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly

package host

import "os"

// HasStandby always returns false. A standby server is detected by its lock on the data directory, and this
// platform cannot lock directories.
func HasStandby(string) bool { return false }

func lockDirectory(string) *os.File { return nil }
