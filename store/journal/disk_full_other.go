//go:build !windows

package journal

import (
	"errors"
	"syscall"
)

// IsFull reports whether the system has refused a write because the disk is full or a quota is used up.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
