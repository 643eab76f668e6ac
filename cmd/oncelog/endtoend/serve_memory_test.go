package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/server"
)

// TestGarbageIsLimited checks that the heap limit and the socket buffers together fit in the process's memory.
// Otherwise callers without a token could fill it with garbage until the kernel kills the server.
func TestGarbageIsLimited(t *testing.T) {
	t.Parallel()
	const minHeap = 64 << 20
	connections := min(max(host.MemoryLimit()/3*2/server.ConnectionMemory, 256), 65536, host.OpenFiles()/4*3) // the default
	limit := newServerProcess(t).metricValue(t, "go_gc_gomemlimit_bytes")
	if system := float64(connections * 4 * socketBuffer); limit-minHeap+system > float64(host.MemoryLimit()) {
		t.Errorf("the heap may take %.0f bytes and connections %.0f more, want them to fit in %d",
			limit, system, host.MemoryLimit())
	}
}
