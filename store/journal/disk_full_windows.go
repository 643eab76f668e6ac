package journal

import (
	"errors"

	"golang.org/x/sys/windows"
)

// IsFull reports whether err means that the disk is full or a disk quota is exceeded. Windows has its own error
// codes for this, and never returns syscall.ENOSPC.
func IsFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}
