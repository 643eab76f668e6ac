package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/server"
)

// TestGarbageIsLimited: callers without a token could fill the memory with garbage until the system killed the
// server.
func TestGarbageIsLimited(t *testing.T) {
	t.Parallel()
	const leastHeap = 64 << 20
	connections := min(max(host.MemoryLimit()/3*2/server.ConnectionMemory, 256), 65536, host.OpenFiles()/4*3) // the default
	limit := newServerProcess(t).metricValue(t, "go_gc_gomemlimit_bytes")
	if system := float64(connections * 4 * socketBuffer); limit-leastHeap+system > float64(host.MemoryLimit()) {
		t.Errorf("the heap may take %.0f bytes, connections %.0f more, the process %d", limit, system, host.MemoryLimit())
	}
}
