package durable

import (
	"context"

	"github.com/oncelog/oncelog/store/fair"
)

// streamLocks orders the requests that write to a stream. A request that needs both locks takes its producer's
// first, so that it does not hold up the stream while it waits for its predecessor.
//
// Both locks are granted in order of arrival. A steady flow of shared holders therefore cannot starve a request
// that needs the stream for itself.
type streamLocks struct {
	// streams provides a read-write lock per topic name. The engine addresses topics only by name, so without the
	// lock a PUT could replace a stream between the validation of an append and its commit.
	streams *fair.Gate
	// producers provides a mutex for each producer of a stream. A producer may send a write before the previous
	// one is acknowledged. If it were validated before that one is stored, it would be refused as a sequence gap.
	producers *fair.Gate
}

// A lockMode says how a stream's read-write lock is held. The lock is a weighted semaphore, of which a shared
// holder takes one permit, and an exclusive holder takes all.
type lockMode int64

const (
	sharedLock    lockMode = 1
	exclusiveLock lockMode = 1 << 30
)

func newStreamLocks() streamLocks {
	return streamLocks{
		streams:   fair.NewGate(fair.Limits{Each: int64(exclusiveLock)}),
		producers: fair.NewGate(fair.Limits{Each: 1}),
	}
}

// lockStream acquires the read-write lock of the stream that is stored in topic.
func (l streamLocks) lockStream(ctx context.Context, topic string, mode lockMode) (fair.Pass, error) {
	return l.streams.Enter(ctx, topic, int64(mode))
}

// lockProducer acquires the mutex of one producer of a stream. It locks nothing if producer is "".
func (l streamLocks) lockProducer(ctx context.Context, topic, producer string) (fair.Pass, error) {
	if producer == "" {
		return fair.Pass{}, nil
	}
	return l.producers.EnterLane(ctx, topic, producer, 1)
}
