package observe

// forgetAfter is how many deleted topics are collected before their producers are forgotten. That takes a pass through
// the whole cache, which would be too slow for each of very many streams.
const forgetAfter = 1024

// topicDeleted notes that a topic is gone. Without this, the producers of short-lived streams would fill the cache, and
// displace those that are still in use.
func (e *Engine) topicDeleted(topic string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, troubles := range e.troubles { // a new topic with this name must not inherit them
		for p := range troubles.all() {
			if p.partition.Topic == topic {
				troubles.delete(p)
			}
		}
	}
	if e.deleted[topic] = true; len(e.deleted) < forgetAfter {
		return
	}
	for p, here := range e.producers.all() {
		if !e.deleted[p.partition.Topic] {
			continue
		}
		everywhere := producer{id: p.id}
		if all := e.producers.get(everywhere); all != nil && all.Counters == here.Counters { // it has written nowhere else
			e.producers.delete(everywhere)
		}
		e.producers.delete(p)
	}
	clear(e.deleted)
}
