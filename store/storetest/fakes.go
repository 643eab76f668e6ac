package storetest

import (
	"context"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// Gateway makes an engine look like that of a gateway to Kafka. Of [store.Cluster], it has the operations that reads and
// changes of settings need. It is the only writer of its settings, so its conditional writes always succeed.
type Gateway struct{ store.Engine }

// Info implements [store.Engine].
func (g Gateway) Info() store.Info {
	info := g.Engine.Info()
	info.Clustered, info.ClusterID, info.ComparesRetries = true, "c", true
	return info
}

// TopicBounds implements [store.Cluster].
func (g Gateway) TopicBounds(ctx context.Context, topic string) ([]store.Bounds, error) {
	t, err := g.Topic(ctx, topic)
	all := make([]store.Bounds, t.Partitions)
	for n := 0; n < t.Partitions && err == nil; n++ {
		all[n], err = g.Bounds(ctx, store.Partition{Topic: topic, Number: n})
	}
	return all, err
}

// TopicPartitions implements [store.Cluster].
func (g Gateway) TopicPartitions(ctx context.Context, topic string, first, limit int) ([]store.PartitionInfo, error) {
	t, err := g.Topic(ctx, topic)
	infos := make([]store.PartitionInfo, min(max(t.Partitions-first, 0), limit))
	for i := 0; i < len(infos) && err == nil; i++ {
		infos[i], err = g.Partition(ctx, store.Partition{Topic: topic, Number: first + i})
	}
	return infos, err
}

// CreateSetting implements [store.Cluster].
func (g Gateway) CreateSetting(ctx context.Context, s store.Setting) (bool, error) {
	return true, g.PutSetting(ctx, s)
}

// SwapSetting implements [store.Cluster].
func (g Gateway) SwapSetting(ctx context.Context, s store.Setting, _ []byte) (bool, error) {
	return true, g.PutSetting(ctx, s)
}

// Without returns an engine that does not announce the given capabilities.
func Without(e store.Engine, capabilities ...string) store.Engine { return lacking{e, capabilities} }

type lacking struct {
	store.Engine
	hidden []string
}

func (l lacking) Info() store.Info {
	info := l.Engine.Info()
	info.Capabilities = slices.DeleteFunc(slices.Clone(info.Capabilities), func(name string) bool {
		return slices.Contains(l.hidden, name)
	})
	return info
}

// CommitOneByOne implements [store.Local.CommitEach] with e's Commit. An engine that injects faults in Commit needs it,
// or the items of POST /appends would bypass them.
func CommitOneByOne(ctx context.Context, e store.Engine, units []store.Unit) ([]store.Result, error) {
	results := make([]store.Result, len(units))
	for i := range units {
		results[i].Acks, results[i].Err = e.Commit(ctx, units[i])
	}
	return results, nil
}
