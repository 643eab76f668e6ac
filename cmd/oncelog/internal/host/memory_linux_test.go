package host

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

func TestMemoryInMeminfo(t *testing.T) {
	for text, want := range map[string]int64{
		"MemTotal:         786432 kB\nMemFree:  1024 kB\n": 768 << 20,
		"MemFree:  1024 kB\n":                              math.MaxInt64,
		"MemTotal: 0 kB\n":                                 math.MaxInt64,
		"MemTotal: 9007199254740992 kB\n":                  math.MaxInt64,
		"":                                                 math.MaxInt64,
	} {
		file := filepath.Join(t.TempDir(), "meminfo")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := meminfoTotal(file); got != want {
			t.Errorf("%q: the memory is %d bytes, want %d", text, got, want)
		}
	}
}

// systemd hides files in /proc from a hardened service (ProcSubset=pid). If the server took the memory to be unlimited
// there, clients without a token could fill it.
func TestMemoryOfAHardenedService(t *testing.T) {
	testenv.NeedRoot(t)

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
