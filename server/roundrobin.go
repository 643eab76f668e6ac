package server

import (
	"math/rand/v2"
	"sync"
)

// roundRobinTopics is for how many topics [roundRobin] remembers the turn, and at most for twice as many.
const roundRobinTopics = 4096

// roundRobin distributes records without a key over the partitions of their topics. It forgets the topics that were idle
// longest, because nobody tells it when one expires.
type roundRobin struct {
	mu         sync.Mutex
	young, old map[string]int // the next partition of each topic
}

// next returns whose turn it is among the partitions of a topic.
func (r *roundRobin) next(topic string, partitions int) int {
	if partitions == 1 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	turn, known := r.young[topic]
	if !known && r.old != nil {
		if turn, known = r.old[topic]; !known {
			turn = rand.IntN(partitions) // or topics that are forgotten again and again would use only their first partition
		}
	}
	if r.young == nil || len(r.young) >= roundRobinTopics {
		r.young, r.old = map[string]int{}, r.young
	}
	turn %= partitions
	r.young[topic] = turn + 1
	return turn
}

// Delete forgets a topic.
func (r *roundRobin) Delete(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.young, topic)
	delete(r.old, topic)
}
