package server

import (
	"strconv"
	"testing"
)

// TestRoundRobinForgetsIdleTopics: its memory is bounded, and a busy topic keeps its turn among any number of others.
func TestRoundRobinForgetsIdleTopics(t *testing.T) {
	t.Parallel()
	var r roundRobinPartitioner
	for i := range 5 * roundRobinGenerationSize {
		r.nextPartition(strconv.Itoa(i), 2)
		if got := r.nextPartition("busy", 3); got != i%3 {
			t.Fatalf("record %d goes to partition %d", i, got)
		}
	}
	if n := len(r.young) + len(r.old); n > 2*roundRobinGenerationSize {
		t.Errorf("it remembers %d topics", n)
	}
}
