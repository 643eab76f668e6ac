package kafka

import (
	"context"
	"hash/maphash"
	"maps"
	"sync"
	"time"
)

// A producer ID takes as much of a broker's heap as an idempotency key, in each partition that it has written to. A
// program that creates a client for each call can thus fill that heap without using any key. So can transactions,
// which have producer IDs of their own. This file adds those IDs to the count of keys.

// maxCountedProducers limits the memory of a countedProducers to about 20 MB.
const maxCountedProducers = 400_000

var countedProducerSeed = maphash.MakeSeed()

// countedProducers remembers which producers are part of the count, so that a new epoch does not count again. Each
// transaction has a new epoch, and so can each call of a client's append. The zero value is ready to use.
type countedProducers struct {
	mu sync.Mutex
	// expiresAt maps the hash of a producer and partition to when its count ends, in Unix seconds.
	expiresAt map[uint64]int64
}

// add reports whether a producer has to be counted, and then remembers it for the lifetime of that count. If there is
// no room, it forgets a random other producer, which can only make the estimate too high.
func (c *countedProducers) add(producer producerPartitionKey, now time.Time, lifetime time.Duration) bool {
	hash := maphash.Comparable(countedProducerSeed, producer)

	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Unix() < c.expiresAt[hash] {
		return false
	}

	if c.expiresAt == nil {
		c.expiresAt = map[uint64]int64{}
	}
	for other := range c.expiresAt {
		if len(c.expiresAt) < maxCountedProducers {
			break
		}
		delete(c.expiresAt, other)
	}

	c.expiresAt[hash] = now.Add(lifetime).Unix()
	return true
}

func (c *countedProducers) deleteExpired(context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now().Unix()
	maps.DeleteFunc(c.expiresAt, func(_ uint64, expiresAt int64) bool { return expiresAt <= now })
}

// countProducerOf counts the producer ID, if any, that a single append has added to its partition.
func (s *Store) countProducerOf(stored *pendingAppend) {
	switch {
	case stored.Producer == nil && stored.unit.Key != nil:
		s.keys.add(keyAsProducer, time.Now())
	case stored.Producer != nil && stored.Producer.BaseSeq == 0: // later batches need a producer that the leader knows
		s.countProducer(stored.topic, stored.Partition.Number, stored.Producer.ID)
	}
}

// countProducer counts a producer ID in a partition, unless it is part of the count already.
func (s *Store) countProducer(topic *topicMetadata, partition int, id int64) {
	now, inAnyEpoch := time.Now(), producerPartitionKey{topicID: topic.id, partition: partition, id: id}
	if s.countedProducers.add(inAnyEpoch, now, s.keys.producerLifetime()) {
		s.keys.add(keyAsProducer, now)
	}
}
