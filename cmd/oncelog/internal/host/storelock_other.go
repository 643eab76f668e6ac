//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly && !windows

package host

import "os"

// KeepServersOut does nothing and reports success, because locking the bbolt file is not supported on this
// platform.
func KeepServersOut(*os.File) bool { return true }
