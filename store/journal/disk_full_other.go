//go:build !windows

package journal

import (
	"errors"
	"syscall"
)

// IsFull reports whether err means that the disk is full or a disk quota is exceeded.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
