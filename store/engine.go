package store

import "context"

// Engine is the interface of all storage engines. Optional features have interfaces of their own in
// this package, which [As] finds. [Capabilities] names those that clients can ask for.
//
// All methods are safe for concurrent use. They fail with an [*Error] that has one of the codes
// in errors.go, or with the error of ctx if that ends first. A cancelled call may still take
// effect.
type Engine interface {
	// Commit stores a unit atomically. It returns one ack for each append, in the same order.
	// It must not return before the unit would survive a power failure (or, in a cluster, the
	// loss of a node). Until then, no other call may return any of its effects.
	//
	// Package sequence checks idempotent batches. A duplicate gets an Ack, not an error. Commit
	// checks in this order: topics and partitions; RequireIdempotence; the topic's
	// MaxBatchBytes; that the producer id was issued, and to the unit's principal
	// (CodeForbidden); the sequence or the key; and then conditions. It fails with
	// CodeUnsupported for parts of a unit that the engine does not support.
	Commit(ctx context.Context, u Unit) ([]Ack, error)

	// Read returns batches from an offset on, or none if the offset is the high watermark. It
	// fails with CodeRecordsTrimmed or CodeOffsetOutOfRange if the offset is out of bounds, and
	// with CodeRecordsDamaged if the first batch is damaged. The caller owns the result.
	Read(ctx context.Context, r Read) (Records, error)

	// Bounds returns the bounds of a partition. It is fast.
	Bounds(ctx context.Context, p Partition) (Bounds, error)

	// Wait returns when the high watermark of a partition is above its offset. The first offset
	// belongs to p, the second to the partition after it, and so on. It fails when ctx ends, when
	// the topic is deleted, when the engine closes, and with CodeTopicClosed at the end of a closed
	// topic. Many calls may wait for all partitions of a topic, so it keeps the offsets and does not
	// copy them.
	Wait(ctx context.Context, p Partition, offsets ...int64) error

	// Topic describes a topic. It is fast.
	Topic(ctx context.Context, name string) (Topic, error)

	// InitProducer allocates a producer id that belongs to owner. It never returns an id twice,
	// even after restarts and crashes. The id and its owner are durable before it returns. The
	// owner is "" for clients without credentials; see also [CheckOwner].
	InitProducer(ctx context.Context, owner string) (ProducerID, error)

	// Ready returns nil if the engine accepts writes, or else the reason why it does not.
	Ready() error

	// Close refuses new writes, completes those in progress, and closes the store. Calls during
	// and after Close fail with CodeDraining. It may be called more than once.
	Close() error
}

// Position is an offset in a partition.
type Position struct {
	Partition Partition
	Offset    int64
}

// As returns the first engine with the capability C in a chain of decorators. A decorator
// returns the engine behind it from a method Unwrap, as with errors.As.
func As[C any](e Engine) (C, bool) {
	for e != nil {
		if c, ok := e.(C); ok {
			return c, true
		}
		d, ok := e.(interface{ Unwrap() Engine })
		if !ok {
			break
		}
		e = d.Unwrap()
	}
	var none C
	return none, false
}
