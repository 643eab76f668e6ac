// Package consumers owns the state of the store's consumers: how far each has read in each partition, which of
// its members holds the lease there, and how much memory they use together.
//
// A [Consumer] has a [Position] in each partition. The commit loop computes a new position on a copy, stages that
// as a row, and passes it to [Registry.Apply] once it is durable. Which partitions a claim gets is decided by the
// store, because that depends on the rest of the commit group. Package position has the rules for offsets that
// all engines share.
//
// The package takes no locks. Store.mu guards the registry and every consumer. Only the commit loop changes them,
// under the write lock, and so may read them without a lock. Queries hold the read lock. A consumer's two
// channels may be used after the lock is released.
package consumers

import "github.com/oncelog/oncelog/store/internal/position"

// A Consumer is a named reader of one topic, similar to a Kafka consumer group. Its members lease partitions, so
// that each partition has one reader at a time.
type Consumer struct {
	name             string
	owner            string
	positions        []Position // indexed by partition number; may be shorter than the partition count
	offsetSetBytes   int        // sum of [Position.OffsetSetBytes] over all partitions
	freed, waitQueue chan struct{}
}

// New returns a consumer without positions, for [Registry.Apply] to fill in.
func New(name string) *Consumer {
	return &Consumer{name: name, freed: make(chan struct{}), waitQueue: make(chan struct{}, 1)}
}

// NewUnsaved returns a consumer as it will be once it has been created, at the earliest offset of each partition.
// It is only for staging those positions, and has no channels to wait on.
func NewUnsaved(name, owner string, partitions int, earliest func(partition int) int64) *Consumer {
	c := &Consumer{name: name, owner: owner, positions: make([]Position, partitions)}
	for i := range c.positions {
		c.positions[i] = Position{Owner: owner, Next: earliest(i), Past: position.NewPast()}
	}
	return c
}

// WithOwner returns a copy of the consumer as it will be with a new owner, for staging its positions.
func (c *Consumer) WithOwner(owner string, partitions int) *Consumer {
	owned := &Consumer{
		name:      c.name,
		owner:     owner,
		positions: make([]Position, partitions),
		freed:     c.freed,
		waitQueue: c.waitQueue,
	}
	for i := range owned.positions {
		owned.positions[i] = c.Position(i)
		owned.positions[i].Owner = owner
	}
	return owned
}

// Name returns the consumer's name, which is unique within its topic.
func (c *Consumer) Name() string { return c.name }

// Owner returns the principal that owns the consumer, or "" if it has no owner yet.
func (c *Consumer) Owner() string { return c.owner }

// Position returns a copy of the consumer's position in a partition. In a partition that was added after the
// consumer, that starts at offset 0.
func (c *Consumer) Position(partition int) Position {
	if partition < len(c.positions) {
		return c.positions[partition]
	}
	return Position{Owner: c.owner}
}

// OffsetSetBytes returns the sum of [Position.OffsetSetBytes] over all partitions.
func (c *Consumer) OffsetSetBytes() int { return c.offsetSetBytes }

// Freed returns a channel that is closed the next time that a partition may have become available to lease, or
// when the consumer is deleted.
func (c *Consumer) Freed() <-chan struct{} { return c.freed }

// WaitQueue returns a semaphore with one permit. Only the member that holds it watches for a partition to lease,
// and the other idle members wait for the permit. Otherwise every new record would wake all of them.
func (c *Consumer) WaitQueue() chan struct{} { return c.waitQueue }

// WakeWaiters wakes the members that are waiting for a partition to lease.
func (c *Consumer) WakeWaiters() {
	close(c.freed)
	c.freed = make(chan struct{})
}
