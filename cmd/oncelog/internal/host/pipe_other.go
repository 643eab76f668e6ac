//go:build !linux

package host

import (
	"errors"
	"os"
)

// CanAwaitRead returns false, because only Linux is known to tell a writer how much of a pipe is unread.
func CanAwaitRead(*os.File) bool { return false }

// AwaitRead always fails.
func AwaitRead(*os.File) error { return errors.ErrUnsupported }
