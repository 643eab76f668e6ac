package journal_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"
)

// countWrites returns the bytes that run writes, and the number of its system calls that write.
func countWrites(t *testing.T, run func()) (bytes, calls int64) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	read := func() (bytes, calls int64) {
		text, err := os.ReadFile("/proc/thread-self/io")
		if err != nil {
			t.Skipf("the kernel does not count I/O: %v", err)
		}
		var ignored int64
		const format = "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d"
		if _, err := fmt.Sscanf(string(text), format, &ignored, &bytes, &ignored, &calls); err != nil {
			t.Fatalf("parsing %q: %v", text, err)
		}
		return bytes, calls
	}

	bytesBefore, callsBefore := read()
	run()
	bytes, calls = read()
	return bytes - bytesBefore, calls - callsBefore
}

// After larger writes, the kernel would count their size for each small append.
func TestZerosAreWrittenInSmallPieces(t *testing.T) {
	wantSmallWrites := func(what string, run func()) {
		t.Helper()
		if bytes, calls := countWrites(t, run); bytes < 512<<10 || bytes > calls*(32<<10) {
			t.Errorf("%s writes %d bytes in %d calls, want at least 512 KiB, and 32 KiB at a time", what, bytes, calls)
		}
	}

	dir := t.TempDir()
	wantSmallWrites("creating the log", func() { openAndReplay(t, dir, 0, 0).Close() })

	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 1)
	j.StartWiping()
	rotate(t, j)
	wantSmallWrites("wiping", func() {
		if err := j.Wiper()(); err != nil {
			t.Fatal(err)
		}
	})
}
