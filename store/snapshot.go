package store

import "time"

// SnapshotReason says why a snapshot was taken.
type SnapshotReason string

// The reasons for taking a producer state snapshot.
const (
	SnapshotRoll     SnapshotReason = "roll"
	SnapshotShutdown SnapshotReason = "shutdown"
	SnapshotRequest  SnapshotReason = "request"
	SnapshotStartup  SnapshotReason = "startup"
)

// Snapshot describes a stored copy of a partition's producer state.
type Snapshot struct {
	Partition Partition
	// Offset is exclusive: the snapshot has the state after all records below it.
	Offset    int64
	CreatedAt time.Time
	Reason    SnapshotReason
	Producers int    // number of live producers
	Bytes     int64  // size of the stored snapshot
	CRC       uint32 // CRC32C of the stored bytes
}

// SnapshotFilter selects partitions. The zero value selects all of them.
type SnapshotFilter struct {
	Topic     string // empty selects every topic
	Partition *int   // nil selects every partition of Topic
}

// SnapshotDiff is the result of comparing a snapshot with the log.
type SnapshotDiff struct {
	// Differences contains one human-readable sentence for each producer whose state in the snapshot does not
	// match the log.
	Differences []string
	// Unverifiable reports that nothing was compared, because the log before the snapshot has been deleted.
	Unverifiable bool
}
