package store

import "time"

// Stats has the statistics of an engine. Counters start at 0 when the engine is opened.
type Stats struct {
	Commits     int64 // durable transactions
	CommitNanos int64 // total time of the commits
	CommitTimes Durations
	StoreBytes  int64 // size of the store on disk
	FreeBytes   int64 // part of StoreBytes that new data can use
	DiskFree    int64 // free space of the store's file system in bytes; −1: unknown

	// AllocatedBytes is what the files really take on the disk, which is less than StoreBytes once free space has been
	// given back. RecordBytes is the size of all segments, uncompressed. Both are 0 if they are not known.
	AllocatedBytes int64
	RecordBytes    int64
	// ReturnedBytes is the part of FreeBytes that has been given back, and so is part of DiskFree, too.
	ReturnedBytes int64

	// OutOfService is the number of partitions that are out of service because their stored
	// data is damaged. A topic whose partitions are unknown counts as one.
	OutOfService int64

	// Producers and Tombstones are the numbers of live and of expired producers, counted in
	// each partition.
	Producers  int64
	Tombstones int64
	// MaxProducers is the engine's limit for Producers; 0: no limit.
	MaxProducers int64
	// NearMaxProducers counts partitions that are at 90 % of their topic's MaxProducers or above.
	NearMaxProducers int64
	// ExpiredProducers counts producers that expired because they were idle, EvictedProducers
	// those that expired because there were too many, and CutOffProducers the tombstones that
	// were dropped because there were too many.
	ExpiredProducers int64
	EvictedProducers int64
	CutOffProducers  int64

	ProducerIDMark int64 // all producer ids that were issued or reserved are below it

	// ClockAhead is how far the clock that dates the engine's records is ahead of the machine's. It is 0 unless the
	// machine's clock has been set back, which arrival times do not follow.
	ClockAhead time.Duration
}
