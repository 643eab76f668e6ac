package journal_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"
)

// writeCounts has the fields wchar, syscw and write_bytes of /proc/PID/io.
type writeCounts struct{ bytes, calls, diskBytes int64 }

// countWrites returns what the kernel has counted for the writes of run.
func countWrites(t *testing.T, run func()) writeCounts {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	read := func() (c writeCounts) {
		text, err := os.ReadFile("/proc/thread-self/io")
		if err != nil {
			t.Skipf("the kernel does not count I/O: %v", err)
		}
		var ignored int64
		const format = "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d\nread_bytes: %d\nwrite_bytes: %d"
		_, err = fmt.Sscanf(string(text), format, &ignored, &c.bytes, &ignored, &c.calls, &ignored, &c.diskBytes)
		if err != nil {
			t.Fatalf("parsing %q: %v", text, err)
		}
		return c
	}

	before := read()
	run()
	after := read()
	return writeCounts{after.bytes - before.bytes, after.calls - before.calls, after.diskBytes - before.diskBytes}
}

// After larger writes, the kernel would count their size for each small append.
func TestZerosAreWrittenInSmallPieces(t *testing.T) {
	wantSmallWrites := func(what string, run func()) {
		t.Helper()
		if c := countWrites(t, run); c.bytes < 512<<10 || c.bytes > c.calls*(32<<10) {
			t.Errorf("%s writes %d bytes in %d calls, want at least 512 KiB, and 32 KiB at a time", what, c.bytes, c.calls)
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

func TestSmallWritesCountAsSmallAfterARestart(t *testing.T) {
	dir, err := os.MkdirTemp("/var/tmp", "oncelog-test-") //nolint:usetesting // the usual directory may be in memory
	if err != nil {
		t.Skip("there is no directory on a disk:", err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	j := openAndReplay(t, dir, 0, 0)
	writeGroups(t, j, 1, 1)
	j.Close()

	// One write of the whole file leaves it in the cache in large pieces, as reading ahead does.
	editFile(t, journalFile(dir, 0), func([]byte) {})
	j = openAndReplay(t, dir, 0, 1)

	const writes = 10
	got := countWrites(t, func() {
		for range writes {
			if _, err := j.Write(append(j.Begin(), "small"...)); err != nil {
				t.Fatal(err)
			}
		}
	})
	if perWrite := got.diskBytes / writes; perWrite > 256<<10 {
		t.Errorf("the kernel counts %d bytes for each small write, want at most 256 KiB", perWrite)
	}
}
