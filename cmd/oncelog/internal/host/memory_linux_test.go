package host

import (
	"errors"
	"math"
	"os"
	"runtime"
	"syscall"
	"testing"
)

// TestMemoryOfAHardenedService: systemd hides files in /proc from it (ProcSubset=pid). The server then took
// the memory for unlimited, and clients without a token could fill it.
func TestMemoryOfAHardenedService(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can hide a file")
	}

	limit := make(chan int64)
	go func() {
		runtime.LockOSThread() // for good: the file is hidden from this thread only
		if err := errors.Join(
			syscall.Unshare(syscall.CLONE_NEWNS),
			syscall.Mount("", "/", "", syscall.MS_PRIVATE|syscall.MS_REC, ""),
			syscall.Mount("/dev/null", "/proc/meminfo", "", syscall.MS_BIND, ""),
		); err != nil {
			t.Log("the file is not hidden:", err)
		}
		limit <- machineMemory()
	}()

	if got := <-limit; got < 64<<20 || got == math.MaxInt64 {
		t.Errorf("the machine has %d bytes", got)
	}
}
