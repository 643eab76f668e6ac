package consumer

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const (
	// awaitedLookupInterval is how long all failures share one [awaitedLookup].
	awaitedLookupInterval = time.Second
	// awaitedLookupTimeout limits how long a failed record waits for it.
	awaitedLookupTimeout = 2 * time.Second
)

// An awaitedLookup asks the server for the offsets for which added partitions wait. A claim cannot bring them, because
// the wait may begin later: when the topic grows, or when an added partition gets its first record.
type awaitedLookup struct {
	began     time.Time
	done      chan struct{}
	positions []openapi.ConsumerPosition // may be read once done is closed; empty if the lookup has failed
}

// withAwaitedOffset looks up the offset for which added partitions wait in a partition, and then passes it to decide,
// with the worker's mutex held. The offset is 0 if none waits, or if the lookup fails.
func (p *poolDispatcher) withAwaitedOffset(partition int, decide func(awaitedOffset int64)) {
	if p.awaitedLookup == nil || p.since(p.awaitedLookup.began) >= awaitedLookupInterval {
		p.awaitedLookup = p.startAwaitedLookup()
	}

	lookup := p.awaitedLookup
	p.runAsync(func() func() {
		<-lookup.done

		var offset int64
		if partition < len(lookup.positions) {
			offset = lookup.positions[partition].AwaitedOffset
		}
		return func() { decide(offset) }
	})
}

func (p *poolDispatcher) startAwaitedLookup() *awaitedLookup {
	lookup := &awaitedLookup{began: p.now, done: make(chan struct{})}
	go func() {
		defer close(lookup.done)
		ctx, cancel := context.WithTimeout(p.runCtx, awaitedLookupTimeout)
		defer cancel()

		if state, err := p.client.Consumer(ctx, p.Topic, p.Name); err == nil {
			lookup.positions = state.Partitions
		}
	}()
	return lookup
}
