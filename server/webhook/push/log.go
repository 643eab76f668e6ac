package push

import (
	"context"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

// Log is a consumer of a topic, as a [Worker] needs it. Its errors have the codes of package store.
type Log interface {
	// Claim releases what the member holds. It then waits until ctx ends for one partition with records.
	Claim(ctx context.Context, member string) ([]store.Lease, error)
	// Release releases what the member holds.
	Release(ctx context.Context, member string) error
	// Positions describes the consumer in each partition.
	Positions(ctx context.Context) ([]Position, error)
	// Read returns some batches from an offset on, or none at the end of the partition.
	Read(ctx context.Context, partition int, offset int64) (store.Records, error)
	// Wait returns when there is a record at the offset.
	Wait(ctx context.Context, partition int, offset int64) error
	// Commit commits a position, and renews the lease. With a dead letter, it stores that in the same step.
	Commit(ctx context.Context, l store.Lease, next int64, d *DeadLetter) error
}

// CountingLog is a [Log] that limits the memory of the records that are being sent.
type CountingLog interface {
	Log
	// ReadCounted is like Read, but waits for memory. The records count for the target's URL until release is called.
	ReadCounted(ctx context.Context, url string, partition int, offset int64) (page store.Records, release func(), err error)
}

// RangeLog is a [Log] that stores which offsets after a position are done. With any other, the concurrency is 1.
type RangeLog interface {
	Log
	// CommitDone is like Commit, and adds offsets to those that are done.
	CommitDone(ctx context.Context, l store.Lease, next int64, done offsets.Set, d *DeadLetter) error
}

// bulkCommitLog is a [RangeLog] that may store more than [offsets.MaxRanges] ranges, and takes several dead letters at once.
type bulkCommitLog interface {
	MaxDoneRanges() int
	// CommitLetters is like CommitDone. All letters are for one topic, and the first has the idempotency key of all.
	CommitLetters(ctx context.Context, l store.Lease, next int64, done offsets.Set, letters []DeadLetter) error
}

// recordSkipper is a [Log] that can tell a record that [Target.Skip] has passed from a delivered one.
type recordSkipper interface {
	// Skip seeks past the record at the position, which ends the lease.
	Skip(ctx context.Context, l store.Lease, offset int64) error
}

// Position is where a consumer is in a partition.
type Position struct {
	Next     int64 // committed
	Earliest int64 // of the partition
	Holder   string
	// Done has the offsets from Next on that are done.
	Done offsets.Set
	// Generation is that of the newest lease; 0 if it is not known.
	Generation int64
}

// DeadLetter is a record for another topic.
type DeadLetter struct {
	Topic          string
	IdempotencyKey string
	Record         batch.Record
}
