package journal

import (
	"errors"

	"golang.org/x/sys/windows"
)

// IsFull reports whether the system has refused a write because the disk is full or a quota is used up.
// No call on Windows returns syscall.ENOSPC.
func IsFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}
