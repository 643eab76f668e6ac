package page

import (
	"os"

	"golang.org/x/sys/unix"
)

// startReading makes the kernel read a range of a file in the background. It is only a hint.
func startReading(f *os.File, offset, length int64) {
	_ = unix.Fadvise(int(f.Fd()), offset, length, unix.FADV_WILLNEED)
}
