package host

import (
	"errors"
	"math"
	"os"
	"runtime"
	"syscall"
	"testing"
)

// systemd hides files in /proc from a hardened service (ProcSubset=pid). If the server took the memory to be unlimited
// there, clients without a token could fill it.
func TestMemoryOfAHardenedService(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can hide a file")
	}

	limit := make(chan int64)
	go func() {
		runtime.LockOSThread() // never unlocked, because the file is hidden from this thread only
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
		t.Errorf("machineMemory = %d, want a finite size of at least 64 MiB", got)
	}
}
