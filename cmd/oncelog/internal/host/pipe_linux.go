package host

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// CanAwaitRead reports whether a file is a pipe for which [AwaitRead] works.
func CanAwaitRead(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return false
	}

	_, err = unreadBytes(int(file.Fd()))
	return err == nil
}

// AwaitRead waits until everything in a pipe has been read. It fails with EPIPE if the reader closes the pipe before that.
func AwaitRead(pipe *os.File) error {
	const firstPause, maxPause = 20 * time.Microsecond, 20 * time.Millisecond
	fd := int(pipe.Fd())

	// No event tells that a pipe is empty, so keep asking.
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		// Count after the pause, because a reader may take everything and then close the pipe.
		isClosed := pauseUnlessClosed(fd, pause)
		unread, err := unreadBytes(fd)
		if err != nil || unread == 0 {
			return err
		}
		if isClosed {
			return syscall.EPIPE
		}
	}
}

func unreadBytes(fd int) (int, error) {
	count, err := unix.IoctlGetUint32(fd, unix.TIOCINQ) // also known as FIONREAD
	return int(count), os.NewSyscallError("ioctl", err)
}

// pauseUnlessClosed sleeps until the pause is over or the pipe has no reader, and reports whether it has none.
func pauseUnlessClosed(fd int, pause time.Duration) bool {
	state := []unix.PollFd{{Fd: int32(fd)}}                               // a poll for no events still reports POLLERR
	_, _ = unix.Ppoll(state, new(unix.NsecToTimespec(int64(pause))), nil) // an interrupted pause is merely shorter
	return state[0].Revents&unix.POLLERR != 0
}
