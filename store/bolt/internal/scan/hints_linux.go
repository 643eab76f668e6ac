package scan

import (
	"os"

	"golang.org/x/sys/unix"
)

const takesHints = true

// startReading makes the kernel read mapped pages in the background.
func startReading(pages []byte) { madvise(pages, unix.MADV_WILLNEED) }

// finishReading waits until mapped pages are in memory. Before Linux 5.14, it does nothing.
func finishReading(pages []byte) { madvise(pages, unix.MADV_POPULATE_READ) }

// madvise ignores errors, because the advice is only a hint.
func madvise(pages []byte, advice int) {
	// The address must be aligned, and some ARM systems have larger pages than bbolt does.
	misalignment := addressOf(pages) % uintptr(os.Getpagesize())
	length := uintptr(len(pages)) + misalignment
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, addressOf(pages)-misalignment, length, uintptr(advice))
}
