package host

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// KeepServersOut keeps servers from opening a store's file until f is closed. It returns false if one has it open already.
func KeepServersOut(f *os.File) bool {
	// Windows locks byte ranges, and bbolt locks only the byte at the highest possible offset. Libraries for file locks
	// use other ranges, so their locks would not conflict with a server's.
	lastByte := &windows.Overlapped{Offset: math.MaxUint32, OffsetHigh: math.MaxUint32}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, lastByte)
	return !errors.Is(err, windows.ERROR_LOCK_VIOLATION)
}
