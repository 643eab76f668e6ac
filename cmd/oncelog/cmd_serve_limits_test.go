package main

import (
	"math"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
)

// TestMemoryDefaults: what a flag says counts, and without it there are bounds to what the
// machine decides.
func TestMemoryDefaults(t *testing.T) {
	t.Parallel()
	if got := requestMemoryLimit(5); got != 5 {
		t.Errorf("request memory %d", got)
	}
	if got := requestMemoryLimit(0); got < 64<<20 || got > 512<<20 {
		t.Errorf("request memory %d", got)
	}
	if got := [3]int64{maxBodyBytes(5, 1), maxBodyBytes(0, 256<<20), maxBodyBytes(0, 1<<40)}; got != [3]int64{
		5, 4 << 20, 16 << 20,
	} {
		t.Errorf("bodies of %d bytes", got)
	}

	if got := [2]int64{maxProducers(new(int64(5))), maxProducers(new(int64(0)))}; got != [2]int64{5, 0} {
		t.Errorf("%d producers", got)
	}
	if got := maxProducers(nil); got < 100_000 || got > host.MemoryLimit() {
		t.Errorf("%d producers", got)
	}
	if got := maxConnections(5); got != 5 {
		t.Errorf("%d connections", got)
	}
	if got := maxConnections(math.MaxInt32); int64(got) > host.OpenFiles()/4*3 {
		t.Errorf("%d connections, although only %d files can be open", got, host.OpenFiles())
	}

	if got := maxConnections(0); got < 1 || got > 65536 || int64(got) > host.OpenFiles() {
		t.Errorf("%d connections", got)
	}
}
