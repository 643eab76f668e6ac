package push

import (
	"context"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

// Log is the interface through which a [Worker] leases partitions, reads records and commits offsets for one
// consumer of one topic. Its errors carry the codes of package store.
type Log interface {
	// Claim releases any partition leased to member, and then leases one partition that has unconsumed records.
	// It waits for such a partition until ctx is done.
	Claim(ctx context.Context, member string) ([]store.Lease, error)
	// Release releases any partition leased to member.
	Release(ctx context.Context, member string) error
	// Positions returns the consumer's position in each partition, indexed by partition.
	Positions(ctx context.Context) ([]Position, error)
	// Read returns record batches starting at offset. The result is empty at the end of the partition.
	Read(ctx context.Context, partition int, offset int64) (store.Records, error)
	// Wait blocks until the partition has a record at offset.
	Wait(ctx context.Context, partition int, offset int64) error
	// Commit commits offset next, and renews the lease. If d is not nil, the dead letter is written atomically
	// with the commit.
	Commit(ctx context.Context, l store.Lease, next int64, d *DeadLetter) error
}

// CountingLog is a [Log] that enforces a memory budget on the records that are read for delivery.
type CountingLog interface {
	Log
	// ReadCounted returns record batches starting at offset, and blocks until the memory budget allows the
	// read. The memory is charged to the target's URL until release is called. If maxRecords is not 0, the
	// read fetches only the batches needed for that many records.
	ReadCounted(
		ctx context.Context, url string, partition int, offset int64, maxRecords int,
	) (page store.Records, release func(), err error)
}

// RangeLog is a [Log] that can also commit offsets that were completed out of order. With any other Log, a
// worker's concurrency is 1.
type RangeLog interface {
	Log
	// CommitDone commits offset next and an optional dead letter, as [Log.Commit] does. It also marks the later
	// offsets in done as complete.
	CommitDone(ctx context.Context, l store.Lease, next int64, done offsets.Set, d *DeadLetter) error
}

// multiLeaseLog is an optional extension of [Log] in which one member can lease many partitions, and release them
// separately. Its positions must have a [Position.Generation].
//
// The Log of oncelog forward lacks this extension, so its worker claims one partition under each member name.
type multiLeaseLog interface {
	// ClaimUpTo is like [Log.Claim], but leases up to the given number of partitions.
	ClaimUpTo(ctx context.Context, member string, partitions int) ([]store.Lease, error)
	// ReleaseLeases is like [Log.Release], but also ends the leases with these generations, whoever holds them.
	ReleaseLeases(ctx context.Context, member string, generations []int64) error
}

// deadLetterBatchCommitter is an optional extension of [RangeLog] that can write several dead letters in one
// offset commit.
type deadLetterBatchCommitter interface {
	// MaxDoneRanges returns how many offset ranges the log can store for records completed out of order.
	MaxDoneRanges() int
	// CommitLetters atomically commits offsets and writes several dead letters. They must all go to the same
	// topic, and the first one's idempotency key covers the whole batch.
	CommitLetters(ctx context.Context, l store.Lease, next int64, done offsets.Set, letters []DeadLetter) error
}

// recordSkipper is an optional extension of [Log] that moves past a failed record without counting it as
// delivered. It is used when [Target.Skip] is set.
type recordSkipper interface {
	// Skip seeks past the record at offset, which is the consumer's current position. The seek ends the lease.
	Skip(ctx context.Context, l store.Lease, offset int64) error
}

// Position describes a consumer's committed offset and lease in one partition.
type Position struct {
	Next     int64 // the committed offset
	Earliest int64 // the partition's earliest retained offset
	Holder   string
	// Done holds the offsets at or after Next that were completed out of order.
	Done offsets.Set
	// Generation is the fencing token of the partition's newest lease, or 0 if unknown.
	Generation int64
	// AwaitedOffset is the offset for which added partitions wait, or 0; see [store.Consumer.AwaitedOffsets].
	AwaitedOffset int64
}

// DeadLetter is a copy of an undeliverable record, to be appended to a dead-letter topic.
type DeadLetter struct {
	Topic          string
	IdempotencyKey string
	Record         batch.Record
}
