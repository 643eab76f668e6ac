// Package layout defines the rows of topics and partitions, and the keys of the store-wide rows. The engine and the
// repair share them. store/bolt/FORMAT.md describes what they mean.
package layout

import (
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// PartitionBuckets lists the bbolt buckets whose rows become garbage when a partition is deleted. Their keys
// begin with the partition's unique ID (uid).
var PartitionBuckets = []row.Bucket{
	row.InSegments, row.InBatches, row.InHistory, row.InSnapshots, row.InChunks, row.InConsumers, row.InErased,
	row.InUpkeep, row.InStreams, row.InWriters, row.InBookmarks,
}

// These are the keys of the bbolt bucket "meta".
const (
	KeyStore      = "store"      // the store's metadata
	KeyGroup      = "group"      // number of the last commit group that was checkpointed
	KeyNextUID    = "nextUID"    // the unique ID that the next new partition will get
	KeyClock      = "clock"      // the clock's persisted state, a clock.Row
	KeyGeneration = "generation" // the latest consumer lease generation issued
	KeyTokens     = "tokens"     // contents of the access token file
	KeyErased     = "erased"     // time of the last erasure of records, in Unix ms
)

// A Topic is the stored metadata of a topic.
type Topic struct {
	ID         string       `json:"id"`
	UIDs       []uint64     `json:"uids"` // store-wide unique ID of each partition, by partition number
	Config     store.Config `json:"config"`
	Version    int64        `json:"version"`
	CreatedAt  int64        `json:"createdAt"`
	RestoredAt time.Time    `json:"restoredAt,omitzero"`
	BackupAt   time.Time    `json:"backupAt,omitzero"` // when the restored backup was taken; for information only
	ClosedAt   int64        `json:"closedAt,omitzero"`
	UsedAt     int64        `json:"usedAt,omitzero"` // time of the last update, close or renewal, for topic expiry

	// Older releases ignore Growths, and drop it when they write the row.
	Growths *store.Growths `json:"growths,omitzero"`
}

// A Partition is the stored metadata of a partition: its earliest offset, and its end offset at each restore
// from a backup.
type Partition struct {
	Earliest int64                `json:"earliest"`
	Ended    []store.EndedHistory `json:"ended,omitempty"`
}
