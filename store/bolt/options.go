package bolt

import (
	"cmp"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/oncelog/oncelog/store/bolt/internal/tails"
)

// Options configure a [Store]. The zero value is ready for use.
type Options struct {
	// Logger receives messages for operators. If it is nil, nothing is logged.
	Logger *slog.Logger
	// MaxBytes limits the size of the stored data. Above it, appends fail with storage-full. Zero means no
	// limit.
	MaxBytes int64
	// DiskReserve is the number of free bytes on the file system below which appends fail with storage-full.
	// Zero means 64 MiB, and a negative value means no reserve.
	DiskReserve int64
	// RetentionInterval is how often retention and producer expiry are applied. Zero means one second.
	RetentionInterval time.Duration
	// QueueLength limits how many requests may wait to be committed. Further requests are rejected as
	// overloaded. Zero means 4096.
	QueueLength int
	// QueueBytes limits the total size of the requests that wait to be committed. Further requests are rejected
	// as overloaded. Zero means 256 MiB.
	QueueBytes int64
	// MaxProducers limits the producers of all partitions together, counting a producer once for each partition
	// that it writes to. Above the limit, the longest-idle producers expire. It also limits the per-partition
	// positions of all consumers to half this number, or 100,000 if that is more. Zero means no limit.
	MaxProducers int64
	// MaxTombstones limits how many expired producers a partition remembers individually. Above it, the
	// tombstones with the lowest producer IDs are merged into one summary. Zero means one million.
	//
	// If MaxProducers is set, all partitions together keep at most four times that many tombstones, or one
	// million if that is more. A tombstone takes a tenth of the memory of a live producer.
	MaxTombstones int
	// Replica receives every commit for replication. It is required for a directory that has been set up with
	// [Attach] or [Load]. If it is nil, the store is not replicated.
	Replica Replica
	// Now reads the wall clock, which may jump forwards or backwards. If it is nil, time.Now is used.
	Now func() time.Time
	// Steady reads a monotonic clock that stops while the machine is suspended. If it is nil, the time since
	// Open is used, as measured by Now.
	Steady func() time.Duration
	// ProducerIDsFromZero makes a new store issue the IDs 0, 1, 2 and so on, for tests that spell them out. A
	// server must not set it: after the loss of its store, it would issue the IDs of running producers again.
	ProducerIDsFromZero bool

	// enoughFreePages is the number of free bbolt pages at which checkpoints stop deleting obsolete rows. Zero
	// selects the default.
	enoughFreePages int
	// sliceBytes is how many bytes of idempotency keys are buffered in memory before they are flushed to disk
	// as a sorted run. Zero selects the index's default.
	sliceBytes int
	// maxTotalTombstones limits the tombstones of expired producers across all partitions. If it is zero, the
	// limit is derived from MaxProducers.
	maxTotalTombstones int64
	// maxPositions limits the memory of all consumers together, counted in (consumer, partition) pairs. If it
	// is zero, the limit is derived from MaxProducers.
	maxPositions int
	// tidyInterval is the time between automatic passes of online compaction. Zero selects the default.
	tidyInterval time.Duration
	// backupBytesPerRead is how much a backup copies in one transaction. Zero selects the default.
	backupBytesPerRead int64
	// minBytesBetweenPunches is how much a long deletion frees before it returns space. Zero selects the default.
	minBytesBetweenPunches int64
	// packing says when checkpoints compress new batches.
	packing packingPolicy
	// tails says when checkpoints flush partitions. Zero fields select the defaults.
	tails tails.Limits
	// Tests set noAutoTidy to disable automatic compaction, and noHolePunching to simulate a file system
	// without sparse files.
	noAutoTidy, noHolePunching bool
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	o.DiskReserve = cmp.Or(o.DiskReserve, 64<<20)
	o.RetentionInterval = cmp.Or(o.RetentionInterval, time.Second)
	o.QueueLength = cmp.Or(o.QueueLength, 4096)
	o.QueueBytes = cmp.Or(o.QueueBytes, 256<<20)
	o.MaxTombstones = cmp.Or(o.MaxTombstones, 1_000_000)
	o.enoughFreePages = cmp.Or(o.enoughFreePages, enoughFreePages)
	o.minBytesBetweenPunches = cmp.Or(o.minBytesBetweenPunches, minBytesBetweenPunches)
	o.tidyInterval = cmp.Or(o.tidyInterval, tidyInterval)

	memoryLimit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
	o.tails.Budget = cmp.Or(o.tails.Budget, tails.BudgetFor(memoryLimit, o.MaxBytes))

	if o.MaxProducers > 0 {
		o.maxTotalTombstones = cmp.Or(o.maxTotalTombstones, max(4*o.MaxProducers, 1_000_000))
		o.maxPositions = cmp.Or(o.maxPositions, max(int(o.MaxProducers/2), 100_000))
	}

	now := o.Now
	if now == nil {
		now = time.Now
	}
	if o.Steady == nil {
		start := now()
		o.Steady = func() time.Duration { return now().Sub(start) } // Sub uses the monotonic clock if now is time.Now
	}
	o.Now = now
	return o
}
