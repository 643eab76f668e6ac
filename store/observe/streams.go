package observe

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// countedInStreams is like countedProducers, for producers in topics that expire.
const countedInStreams = 2048

// outcomesOf returns the outcomes of a producer that has sent an append. Those that begin in a topic that expires have a
// small cache of their own. Nobody tells when such a topic goes, so they would otherwise fill the large cache for good,
// and displace the others.
func (e *Engine) outcomesOf(ctx context.Context, p producer, a *store.Append) *outcomes {
	if e.inStreams.get(p) != nil || e.producers.get(p) == nil && e.expires(ctx, a.Partition.Topic) {
		return e.inStreams.touch(p)
	}
	return e.producers.touch(p)
}

func (e *Engine) expires(ctx context.Context, topic string) bool {
	if _, ok := store.As[store.Streams](e.Engine); !ok { // a cluster might take long to answer
		return false
	}
	t, err := e.Topic(ctx, topic)
	return err == nil && t.Config.ExpireAfterMs > 0
}
