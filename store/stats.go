package store

import "time"

// Stats has the statistics of an engine. Counters start at 0 when the engine is opened.
type Stats struct {
	Commits     int64 // number of transactions written durably
	CommitNanos int64 // total time of the commits
	CommitTimes Durations
	StoreBytes  int64 // size of the store on disk
	FreeBytes   int64 // unused space inside the store's files, which new data can reuse
	DiskFree    int64 // free space on the store's file system in bytes, or −1 if unknown

	// AllocatedBytes is the disk space that the files actually occupy, or 0 if unknown. It is less than
	// StoreBytes once free space has been released to the file system.
	AllocatedBytes int64
	// RecordBytes is the uncompressed size of all segments, or 0 if unknown.
	RecordBytes int64
	// ReturnedBytes is the unused space inside the store's files that has been released to the file system by
	// hole punching. Both FreeBytes and DiskFree include it.
	ReturnedBytes int64

	// CheckpointWait is the total time for which appends were held back because checkpoints had fallen behind. It
	// includes a wait that has not ended yet.
	CheckpointWait time.Duration

	// OutOfService is the number of partitions that are offline because their stored data is corrupt. A topic
	// whose partition count is unknown counts as one.
	OutOfService int64
	// DamageAdvice is empty unless the engine has met corrupt data since it was opened, other than records that have
	// been removed since. It tells the operator how to get a sound store again, and names no topic.
	DamageAdvice string
	// JournalCutOff means that the write-ahead log looked like an incomplete copy when the engine was opened, so the
	// newest records may be missing.
	JournalCutOff bool

	// Producers is the number of live producers, counted once for each partition in which they have state.
	Producers int64
	// Tombstones is the number of expired producers that are still remembered, counted once per partition.
	Tombstones int64
	// MaxProducers is the engine-wide limit on live producers, or 0 if there is no limit.
	MaxProducers int64
	// NearMaxProducers counts partitions that are at 90 % of their topic's MaxProducers or above.
	NearMaxProducers int64
	// ExpiredProducers counts producers that expired because they were idle.
	ExpiredProducers int64
	// EvictedProducers counts producers that were expired early because there were too many.
	EvictedProducers int64
	// CutOffProducers counts expired producers whose tombstones were dropped because there were too many.
	CutOffProducers int64

	ProducerIDMark int64 // exclusive upper bound of all issued or reserved producer IDs

	// ClockAhead is how far the clock that timestamps new records is ahead of the system clock. Arrival times
	// never go backwards, so it is positive after the system clock has been set back, and otherwise 0.
	ClockAhead time.Duration
}
