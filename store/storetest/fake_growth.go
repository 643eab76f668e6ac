package storetest

import (
	"context"
	"sync/atomic"

	"github.com/oncelog/oncelog/store"
)

// Growing is an engine that doubles the partitions of a topic just before one of its commits, which the server has
// routed by then.
type Growing struct {
	store.Engine
	BeforeCommit int64 // 1 for the first commit

	commits atomic.Int64
}

// Commit implements [store.Engine].
func (g *Growing) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if g.commits.Add(1) != g.BeforeCommit {
		return g.Engine.Commit(ctx, u)
	}

	_, err := g.UpdateTopic(ctx, u.Appends[0].Partition.Topic, func(t store.Topic) (store.Topic, error) {
		t.Partitions *= 2
		return t, nil
	})
	if err != nil {
		return nil, err
	}
	return g.Engine.Commit(ctx, u)
}
