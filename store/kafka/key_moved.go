package kafka

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/oncelog/oncelog/store"
)

// Kafka remembers an idempotency key only in the partition that has stored it. After partitions are added, a retry is
// routed to another one. The gateway then lists the keys of the earlier partitions, and sends a retry to the partition
// that has its key. The keys from before the change are a fixed set, so the list is not requested for each append.

// relistAfter says when the keys are listed again, counted from when the gateway has noticed the new partitions. Other
// gateways use the old number for another second, and their requests can be delayed.
var relistAfter = []time.Duration{2 * time.Second, maxRequestDelay}

// commitSingleAppendWithKey is commitSingleAppend for an append with an idempotency key.
func (s *Store) commitSingleAppendWithKey(ctx context.Context, u *store.Unit) ([]store.Ack, error) {
	partition, err := s.findPartitionOfKey(ctx, u)
	if err != nil {
		return nil, err
	}
	if partition == u.Appends[0].Partition.Number {
		return s.commitSingleAppend(ctx, u)
	}

	moved := *u
	moved.Appends = slices.Clone(u.Appends)
	moved.Appends[0].Partition.Number = partition
	acks, err := s.commitSingleAppend(ctx, &moved)
	if err != nil {
		return nil, err
	}

	acks[0].Partition = new(partition)
	return acks, nil
}

// findPartitionOfKey returns the partition that has stored the key of u before partitions were added. If none has, it
// returns the partition that u asks for.
func (s *Store) findPartitionOfKey(ctx context.Context, u *store.Unit) (int, error) {
	requested := u.Appends[0].Partition
	t, err := s.lookupTopicOfPartition(ctx, requested, time.Minute)
	if err != nil || t.Name == settingsTopic {
		return requested.Number, err
	}

	earlierPartitions := s.layouts.use(s.currentLayout(t))
	if earlierPartitions == 0 {
		return requested.Number, nil
	}

	list, err := s.loadEarlierKeys(ctx, t, earlierPartitions)
	if err != nil {
		return 0, err
	}
	id := producerIDForIdempotencyKey(u.KeyOwner(), t.Name, u.Key.Text)
	return list.partitionOf(id, requested.Number, s.producerExpiry()), nil
}

// A listedKey is an idempotency key that a partition remembers. There can be millions, so its fields are small.
type listedKey struct {
	producerID int64
	partition  int32
	storedAt   uint32 // in Unix seconds
}

// A keyList has the keys of a topic's earlier partitions, sorted by producer ID.
type keyList struct {
	keys        []listedKey
	requestedAt time.Time
}

// partitionOf returns a partition that still remembers the key with this producer ID, or else the requested one. If
// several do, it prefers the requested one.
func (l *keyList) partitionOf(producerID int64, requested int, expiry time.Duration) int {
	i, _ := slices.BinarySearchFunc(l.keys, producerID, func(k listedKey, id int64) int {
		return cmp.Compare(k.producerID, id)
	})

	found := requested
	for ; i < len(l.keys) && l.keys[i].producerID == producerID; i++ {
		key := l.keys[i]
		if ageOf(time.Unix(int64(key.storedAt), 0)) >= expiry {
			continue
		}
		if found = int(key.partition); found == requested {
			break
		}
	}
	return found
}

// A grownTopic is a topic that has keys from when it had fewer partitions.
type grownTopic struct {
	partitions, earlierPartitions int
	noticedAt                     time.Time

	list     atomic.Pointer[keyList]
	listings singleflight.Group
}

// currentList returns the list of keys, or nil if a new one is due.
func (g *grownTopic) currentList() *keyList {
	list := g.list.Load()
	if list == nil {
		return nil
	}

	listedAfter, age := list.requestedAt.Sub(g.noticedAt), ageOf(g.noticedAt)
	if slices.ContainsFunc(relistAfter, func(due time.Duration) bool { return listedAfter < due && due <= age }) {
		return nil
	}
	return list
}

// loadEarlierKeys returns the keys in a topic's earlier partitions. All callers share one listing, which goes on if they
// give up, so that their retries find it done.
func (s *Store) loadEarlierKeys(ctx context.Context, t *topicMetadata, earlierPartitions int) (*keyList, error) {
	grown := s.grownTopics.get(t, earlierPartitions)
	if list := grown.currentList(); list != nil {
		return list, nil
	}

	listed := grown.listings.DoChan("", func() (any, error) {
		requestedAt := time.Now()
		keys, err := s.listKeys(detachContext(ctx), t.allPartitions[:earlierPartitions])
		if err == nil {
			grown.list.Store(&keyList{keys, requestedAt})
		}
		return nil, err
	})

	select {
	case result := <-listed:
		return grown.list.Load(), result.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// listKeys returns the idempotency keys that the partitions remember, sorted by producer ID. It asks for a few
// partitions at a time, because one response for all could exhaust a broker's heap.
func (s *Store) listKeys(ctx context.Context, partitions []store.Partition) ([]listedKey, error) {
	const concurrency = 4
	var requests errgroup.Group
	requests.SetLimit(concurrency)

	var hasFailed atomic.Bool
	byPartition := make([][]listedKey, len(partitions))
	for i, p := range partitions {
		requests.Go(func() error {
			if hasFailed.Load() {
				return nil
			}

			err := s.withLeader(ctx, p, func(ctx context.Context, l partitionLeader) (err error) {
				byPartition[i], err = l.describeKeys(ctx)
				return err
			})
			hasFailed.CompareAndSwap(false, err != nil)
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return nil, err
	}

	keys := slices.Concat(byPartition...)
	slices.SortFunc(keys, func(a, b listedKey) int { return cmp.Compare(a.producerID, b.producerID) })
	return keys, nil
}

// describeKeys returns those of the partition's producers that stand for idempotency keys.
func (l partitionLeader) describeKeys(ctx context.Context) (keys []listedKey, err error) {
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: l.topic.Name, Partitions: []int32{int32(l.partition.Number)}}}
	resp, err := req.RequestWith(ctx, l)
	if err != nil {
		return nil, err
	}

	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, topicACL("Read", t.Topic).explainAuthorizationError(err)
			}
			for _, producer := range p.ActiveProducers {
				if producer.ProducerID >= minKeyProducerID {
					storedAt := time.UnixMilli(producer.LastTimestamp).Unix()
					keys = append(keys, listedKey{producer.ProducerID, p.Partition, uint32(storedAt)})
				}
			}
		}
	}
	return keys, nil
}

// grownTopics holds a [grownTopic] for each topic ID. The zero value is ready to use.
type grownTopics struct {
	mu   sync.Mutex
	byID map[string]*grownTopic
}

// get returns the topic's entry. It replaces an entry from before the topic has grown again.
func (g *grownTopics) get(t *topicMetadata, earlierPartitions int) *grownTopic {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byID == nil {
		g.byID = map[string]*grownTopic{}
	}

	grown := g.byID[t.ID]
	if grown == nil || grown.partitions < t.Partitions || grown.earlierPartitions < earlierPartitions {
		grown = &grownTopic{partitions: t.Partitions, earlierPartitions: earlierPartitions, noticedAt: time.Now()}
		g.byID[t.ID] = grown
	}
	return grown
}

// deleteOlderThan frees the lists whose keys have expired.
func (g *grownTopics) deleteOlderThan(expiry time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.byID, func(_ string, grown *grownTopic) bool { return ageOf(grown.noticedAt) > expiry })
}
