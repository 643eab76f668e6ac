//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly && !windows

package host

import "os"

// KeepServersOut cannot lock the file here.
func KeepServersOut(*os.File) bool { return true }
