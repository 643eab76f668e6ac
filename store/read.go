package store

import (
	"time"

	"github.com/oncelog/oncelog/store/sequence"
)

// Read is a request for batches of a partition.
type Read struct {
	Partition Partition
	// Offset is the first offset to read. It must be between the earliest offset and the high watermark,
	// inclusive.
	Offset int64
	// MaxRecords and MaxBytes limit the result. Only whole batches are returned, and at least
	// one if there is any, so the last batch may exceed the limits.
	MaxRecords int
	MaxBytes   int
	// Buffer is memory that the engine may use for the returned batches. If it is nil, the engine allocates. To
	// reuse memory, pass the [Records.Buffer] of an earlier read whose batches are no longer needed.
	Buffer []byte
	// AsOf, unless it is zero, allows the engine to return the partition as it was at any moment since that time. An
	// engine in front of a cluster can then use what it has fetched since, without asking for newer records.
	AsOf time.Time
	// Plan is set if this is one of several reads of a topic's partitions. An engine may ignore it.
	Plan *ReadPlan
}

// A ReadPlan tells an engine what the caller of a [Read] already knows, and what it will read next. An engine in front
// of a cluster then needs no round trip for each partition. A plan must not be modified once it has been passed.
type ReadPlan struct {
	// Bounds is what [Cluster.TopicBounds] returned for the partition, in a call that began at ListedAt. The read
	// need not see records that were appended later. Both are zero if the caller has not listed the bounds.
	Bounds   Bounds
	ListedAt time.Time
	// Upcoming lists what the caller expects to read from the topic's other partitions, in that order.
	Upcoming []ReadRange
	// MaxBytes is how much the caller expects to read in all, including this read.
	MaxBytes int
}

// A ReadRange is the offsets of a partition from From up to, but not including, To.
type ReadRange struct {
	Partition int
	From, To  int64
}

// Records is the result of a [Read]. The first batch may start before the requested offset.
type Records struct {
	Batches []StoredBatch
	Bounds  Bounds // the partition's bounds when the read started
	// Next is the offset for the next read if the last batch is followed by offsets without records, such as
	// erased ones. Callers should use [Records.End], which also works when there is no such gap.
	Next int64
	// Buffer is the memory that contains the batches, for use in a later [Read]; nil if it
	// cannot be reused.
	Buffer []byte
}

// End returns the offset at which the next read should start. from is the offset at which this read started.
func (r *Records) End(from int64) int64 {
	if n := len(r.Batches); n > 0 {
		from = r.Batches[n-1].LastOffset + 1
	}
	return max(from, r.Next)
}

// StoredBatch is a batch in the log. Its checksum has been verified.
type StoredBatch struct {
	BatchHeader
	Bytes []byte // the encoded batch, which the caller must not modify; see package batch
}

// BatchHeader describes a stored batch.
type BatchHeader struct {
	BaseOffset int64
	LastOffset int64
	Bytes      int64 // length of the encoded batch
	Producer   *ProducerSeq
	AppendedAt time.Time
	CRC        uint32 // CRC32C of the encoded batch
	// Digest is the payload hash of an idempotent batch, which tells a true retry from different records with
	// the same sequence numbers. It is zero if unknown. The hash includes any offset commits in the same write;
	// see [Unit.Committed].
	Digest sequence.Digest
	// Erased is the number of the batch's records that were deleted individually; see [Local.Erase]. In engines that
	// can erase, it includes records removed by a trim that ended inside the batch.
	//
	// [Partitions.Headers] lists a partly erased batch as it was appended, but without its CRC. [Engine.Read]
	// returns each contiguous run of remaining records as a separate batch; see [BatchHeader.Part].
	Erased int32
}

// Count is the number of records of the batch.
func (h BatchHeader) Count() int32 { return int32(h.LastOffset - h.BaseOffset + 1) }

// Bounds holds a partition's earliest offset and high watermark, and the metadata needed to detect that a
// reader's offset was invalidated by a restore or by recreating the topic.
type Bounds struct {
	Earliest      int64 // offset of the oldest record that is still stored
	HighWatermark int64 // offset of the next record
	TopicID       string
	// History identifies the partition's current timeline. A new timeline starts each time the store is
	// restored from a backup.
	History uint32
	// Ended lists the partition's earlier timelines, oldest first. Each ended with a restore from a backup.
	Ended []EndedHistory
	// Holes reports that the log has offset gaps, because some records at or after Earliest were erased; see
	// [Local.Erase].
	Holes bool
	// Closed says that the topic is closed, so HighWatermark is final.
	Closed bool
	// LastArrivalMs is the arrival time of the newest record ever appended to any partition of the topic.
	// OpenedMs is when the engine was opened, on the same clock. Both are in Unix milliseconds, and are 0 if
	// the engine does not report them.
	LastArrivalMs, OpenedMs int64
	// FirstArrivalSinceOpenMs is when the topic received its first record after startup, or 0 if there is none
	// or it is unknown.
	//
	// The server uses it to recognise read cursors (resume tokens) that it has issued since startup. Only other
	// cursors can point at records that were lost when the disk was rolled back to a snapshot.
	FirstArrivalSinceOpenMs int64
}

// EndsAt reports whether a reader at offset has reached the end of a closed topic's partition, so that no more
// records will ever arrive.
func (b *Bounds) EndsAt(offset int64) bool { return b.Closed && offset >= b.HighWatermark }

// EndedHistory is an earlier timeline of a partition, which ended when the store was restored from a backup.
type EndedHistory struct {
	ID  uint32
	End int64 // first offset that was lost in the restore
}

// Continues reports whether a reader can safely resume at offset. It cannot if the store was restored from a
// backup that lacks records that the reader has already passed. history is the value that [Bounds.History] had
// when the reader got the offset.
func (b *Bounds) Continues(history uint32, offset int64) bool {
	for i := len(b.Ended) - 1; i >= 0 && history != b.History; i-- {
		if offset > b.Ended[i].End {
			return false
		}
		if b.Ended[i].ID == history {
			return true
		}
	}
	return history == b.History || offset == 0 // a reader at offset 0 has read nothing that a restore could lose
}

// PartitionInfo describes a partition.
type PartitionInfo struct {
	Partition
	Bounds
	Bytes     int64
	Segments  []Segment
	Producers int   // number of unexpired producers
	Erased    int64 // number of erased records at or after Earliest; see [Local.Erase]
	// Damage describes the corruption that took the partition out of service, or is empty for a healthy
	// partition. If it is set, Segments and Bytes may be incomplete.
	Damage string
}

// Segment is a contiguous range of a partition's log. Records are appended to the last segment.
type Segment struct {
	BaseOffset int64
	NextOffset int64
	Bytes      int64 // total size of the segment's encoded batches
	Batches    int64
	CreatedAt  time.Time
}
