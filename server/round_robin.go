package server

import (
	"math/rand/v2"
	"sync"
)

// roundRobinGenerationSize bounds the memory of [roundRobinPartitioner]. When its map of recently used topics
// reaches this size, it drops the previous map and starts a new one.
const roundRobinGenerationSize = 4096

// roundRobinPartitioner spreads records without a key over their topic's partitions. It is not notified when a
// topic expires, so it bounds its memory by evicting the least recently used topics.
type roundRobinPartitioner struct {
	mu    sync.Mutex
	young map[string]int // next partition of each recently used topic
	old   map[string]int // next partition of less recently used topics; dropped when young is full
}

// nextPartition returns the partition for the topic's next record, and advances the topic's counter.
func (r *roundRobinPartitioner) nextPartition(topic string, partitions int) int {
	if partitions == 1 {
		return 0
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	partition, known := r.young[topic]
	if !known && r.old != nil {
		if partition, known = r.old[topic]; !known {
			// Start at a random partition. Otherwise a topic whose counter is evicted repeatedly would only
			// ever use partition 0.
			partition = rand.IntN(partitions)
		}
	}

	if r.young == nil || len(r.young) >= roundRobinGenerationSize {
		r.young, r.old = map[string]int{}, r.young
	}
	partition %= partitions
	r.young[topic] = partition + 1
	return partition
}

// Delete removes a topic's round-robin counter.
func (r *roundRobinPartitioner) Delete(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	delete(r.young, topic)
	delete(r.old, topic)
}
