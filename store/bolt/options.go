package bolt

import (
	"cmp"
	"log/slog"
	"time"
)

// Options configure a [Store]. The zero value is ready for use.
type Options struct {
	// Logger gets messages for operators. Nil: nothing is logged.
	Logger *slog.Logger
	// MaxBytes limits the data in the store. Beyond it, appends fail with storage-full. 0: no limit.
	MaxBytes int64
	// DiskReserve is the free space on the file system below which appends fail with storage-full. 0: 64
	// MiB. Negative: none.
	DiskReserve int64
	// RetentionInterval is how often retention and producer expiry are applied. 0: one second.
	RetentionInterval time.Duration
	// QueueLength and QueueBytes limit the requests that wait for the committer. Further ones are
	// refused as overloaded. 0: 4096 and 256 MiB.
	QueueLength int
	QueueBytes  int64
	// MaxProducers limits the producers of all partitions together. A producer counts once in each
	// partition. Beyond the limit, those that have been idle longest expire. Consumers may have half as many
	// positions, or 100,000 if that is more. 0: no limit.
	MaxProducers int64
	// MaxTombstones limits how many expired producers a partition remembers individually. Beyond it,
	// those with the lowest ids are merged. 0: a million. All partitions together remember at most four
	// for each producer of MaxProducers, or a million if that is more. Each takes a tenth of the memory of a producer.
	MaxTombstones int
	// Replica keeps the log of an attached directory, which cannot be opened without one. Nil: there is no log.
	Replica Replica
	// Now is the wall clock, which may be set. Nil: time.Now.
	Now func() time.Time
	// Steady is a clock that cannot be set, and stops while the machine sleeps. Nil: the time since
	// Open, according to Now.
	Steady func() time.Duration

	// enoughFreePages is the number of free pages from which on no garbage is deleted. 0: enoughFree.
	enoughFreePages int
	// sliceBytes is how many bytes of idempotency keys become a slice. 0: the default of the index.
	sliceBytes int
	// maxTotalTombstones limits the expired producers of all partitions together. 0: see MaxTombstones.
	maxTotalTombstones int64
	// maxPositions limits the positions of all consumers together. 0: see MaxProducers.
	maxPositions int
	// tidyInterval is the time from one round of tidying to the next. 0: roundEvery.
	tidyInterval time.Duration
	// noAutoTidy means that no round starts by itself, and noHoles that the file system is treated as one without holes.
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
	o.tidyInterval = cmp.Or(o.tidyInterval, tidyInterval)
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
		o.Steady = func() time.Duration { return now().Sub(start) } // monotonic with time.Now
	}
	o.Now = now
	return o
}
