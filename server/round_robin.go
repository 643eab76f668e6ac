package server

import (
	"math/rand/v2"
	"sync"
)

// roundRobinGenerationSize is for how many topics [roundRobin] remembers the turn, and at most for twice as many.
const roundRobinGenerationSize = 4096

// roundRobinPartitioner distributes records without a key over the partitions of their topics. It forgets the topics that were idle
// longest, because nobody tells it when one expires.
type roundRobinPartitioner struct {
	mu         sync.Mutex
	young, old map[string]int // the next partition of each topic
}

// nextPartition returns whose turn it is among the partitions of a topic.
func (r *roundRobinPartitioner) nextPartition(topic string, partitions int) int {
	if partitions == 1 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	partition, known := r.young[topic]
	if !known && r.old != nil {
		if partition, known = r.old[topic]; !known {
			partition = rand.IntN(partitions) // or topics that are forgotten again and again would use only their first partition
		}
	}
	if r.young == nil || len(r.young) >= roundRobinGenerationSize {
		r.young, r.old = map[string]int{}, r.young
	}
	partition %= partitions
	r.young[topic] = partition + 1
	return partition
}

// Delete forgets a topic.
func (r *roundRobinPartitioner) Delete(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.young, topic)
	delete(r.old, topic)
}
