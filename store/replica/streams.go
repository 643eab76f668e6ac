package replica

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// Closing puts the topic's row, so its group reshapes. Hence no reader learns of it before the bucket has it, together
// with all records before it.

// CloseTopic implements [store.Streams].
func (g *Gate) CloseTopic(ctx context.Context, name string) (store.Topic, error) {
	return held(ctx, g, func() (store.Topic, error) { return g.streams.CloseTopic(ctx, name) })
}

// RenewTopic implements [store.Streams].
func (g *Gate) RenewTopic(ctx context.Context, name string) (store.Topic, error) {
	return held(ctx, g, func() (store.Topic, error) { return g.streams.RenewTopic(ctx, name) })
}
