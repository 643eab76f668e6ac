package main

import (
	"math"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
)

// An explicit flag sets a limit. Without one, the limit depends on the machine, but stays within bounds.
func TestMemoryDefaults(t *testing.T) {
	t.Parallel()
	if got := requestMemoryLimit(5); got != 5 {
		t.Errorf("requestMemoryLimit(5) = %d, want 5", got)
	}
	if got := requestMemoryLimit(0); got < 64<<20 || got > 512<<20 {
		t.Errorf("the default request memory is %d bytes, want 64 to 512 MiB", got)
	}

	bodyBytes := [3]int64{maxBodyBytes(5, 1), maxBodyBytes(0, 256<<20), maxBodyBytes(0, 1<<40)}
	if want := [3]int64{5, 4 << 20, 16 << 20}; bodyBytes != want {
		t.Errorf("the body limits for a flag, little memory and much memory are %d, want %d", bodyBytes, want)
	}

	if got := [2]int64{maxProducers(new(int64(5))), maxProducers(new(int64(0)))}; got != [2]int64{5, 0} {
		t.Errorf("maxProducers of 5 and 0 = %d, want them unchanged", got)
	}
	if got := maxProducers(nil); got < 100_000 || got > host.MemoryLimit() {
		t.Errorf("the default producer limit is %d, want 100000 to %d", got, host.MemoryLimit())
	}

	if got := maxConnections(5); got != 5 {
		t.Errorf("maxConnections(5) = %d, want 5", got)
	}
	if got := maxConnections(math.MaxInt32); int64(got) > host.OpenFiles()/4*3 {
		t.Errorf("the connection limit is %d, want at most 3/4 of the %d open files", got, host.OpenFiles())
	}
	if got := maxConnections(0); got < 1 || got > 65536 || int64(got) > host.OpenFiles() {
		t.Errorf("the default connection limit is %d, want 1 to %d", got, min(65536, host.OpenFiles()))
	}
}
