package observe

// deletedTopicsPerSweep is how many topic deletions accumulate before their producers' statistics are evicted.
// Eviction scans the whole cache, which would be too slow to do for each of very many short-lived topics.
const deletedTopicsPerSweep = 1024

// onTopicDeleted drops a deleted topic's producer errors, and schedules its producer statistics for eviction.
// Otherwise the producers of short-lived topics would fill the cache and push out active producers.
func (e *Engine) onTopicDeleted(topic string) {
	e.mu.Lock()
	defer e.mu.Unlock()

	// Drop the topic's recorded producer errors immediately, so that a new topic with the same name does not
	// inherit them.
	for _, table := range e.troubles {
		table.deleteTopic(topic)
	}
	for g := range e.gaps.all {
		if g.Partition.Topic == topic {
			e.dropGap(g)
		}
	}

	e.deletedTopics[topic] = true
	if len(e.deletedTopics) < deletedTopicsPerSweep {
		return
	}

	for p, inPartition := range e.producers.all() {
		if !e.deletedTopics[p.partition.Topic] {
			continue
		}

		everywhere := producerKey{id: p.id}
		// If the producer's overall counters equal those for this deleted partition, it wrote nowhere else, so
		// drop its overall counters too.
		if all := e.producers.get(everywhere); all != nil && all.Counters == inPartition.Counters {
			e.producers.delete(everywhere)
		}
		e.producers.delete(p)
	}
	clear(e.deletedTopics)
}
