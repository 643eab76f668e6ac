package host

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// KeepServersOut takes a shared lock on the bbolt file f, which prevents a server from opening it until f is
// closed. It returns false if a server already has the file open.
func KeepServersOut(f *os.File) bool {
	// Windows locks byte ranges, and bbolt locks only the byte at the highest possible offset. Libraries for file locks
	// use other ranges, so their locks would not conflict with a server's.
	lastByte := &windows.Overlapped{Offset: math.MaxUint32, OffsetHigh: math.MaxUint32}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, lastByte)
	return !errors.Is(err, windows.ERROR_LOCK_VIOLATION)
}
