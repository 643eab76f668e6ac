//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly

package host

import "os"

// HasStandby is always false here, because this system cannot lock a directory.
func HasStandby(string) bool { return false }

func lockDirectory(string) *os.File { return nil }
