package observe

// deletedTopicsPerSweep is how many deleted topics are collected before their producers are forgotten. That takes a pass through
// the whole cache, which would be too slow for each of very many streams.
const deletedTopicsPerSweep = 1024

// onTopicDeleted notes that a topic is gone. Without this, the producers of short-lived streams would fill the cache, and
// displace those that are still in use.
func (e *Engine) onTopicDeleted(topic string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, troubles := range e.troubles { // a new topic with this name must not inherit them
		for p := range troubles.all() {
			if p.partition.Topic == topic {
				troubles.delete(p)
			}
		}
	}
	if e.deletedTopics[topic] = true; len(e.deletedTopics) < deletedTopicsPerSweep {
		return
	}
	for p, inPartition := range e.producers.all() {
		if !e.deletedTopics[p.partition.Topic] {
			continue
		}
		everywhere := producerKey{id: p.id}
		if all := e.producers.get(everywhere); all != nil && all.Counters == inPartition.Counters { // it has written nowhere else
			e.producers.delete(everywhere)
		}
		e.producers.delete(p)
	}
	clear(e.deletedTopics)
}
