package store

import (
	"time"

	"github.com/oncelog/oncelog/store/sequence"
)

// Read is a request for batches of a partition.
type Read struct {
	Partition Partition
	// Offset is that of the first record, from the earliest offset to the high watermark.
	Offset int64
	// MaxRecords and MaxBytes limit the result. Only whole batches are returned, and at least
	// one if there is any, so the last batch may exceed the limits.
	MaxRecords int
	MaxBytes   int
	// Buffer is memory that the engine may use for the bytes of the batches; nil: it allocates
	// new memory. To reuse memory, pass the [Records.Buffer] of an earlier read whose batches
	// are no longer needed.
	Buffer []byte
}

// Records is the result of a [Read]. The first batch may start before the requested offset.
type Records struct {
	Batches []StoredBatch
	Bounds  Bounds // when the read started
	// Next is the offset to continue from if there are offsets without records after the last
	// batch. Use [Records.End], which knows the other case too.
	Next int64
	// Buffer is the memory that contains the batches, for use in a later [Read]; nil if it
	// cannot be reused.
	Buffer []byte
}

// End returns the offset to continue from, after a read from an offset.
func (r *Records) End(from int64) int64 {
	if n := len(r.Batches); n > 0 {
		from = r.Batches[n-1].LastOffset + 1
	}
	return max(from, r.Next)
}

// StoredBatch is a batch in the log. Its checksum has been verified.
type StoredBatch struct {
	BatchHeader
	Bytes []byte // in the format of package batch
}

// BatchHeader describes a stored batch.
type BatchHeader struct {
	BaseOffset int64
	LastOffset int64
	Bytes      int64 // length of the encoded batch
	Producer   *ProducerSeq
	AppendedAt time.Time
	CRC        uint32 // CRC32C of the encoded batch
	// Digest is what the append rule has judged of an idempotent batch; see [Unit.Committed].
	// Zero: it is not known.
	Digest sequence.Digest
	// Erased is how many records of the batch have been erased. A list of headers has such a batch as it was
	// appended, but without its CRC. A read has each unbroken part of it; see [BatchHeader.Part]. An [Eraser] treats the
	// trimmed records of the batch with the earliest offset as erased.
	Erased int32
}

// Count is the number of records of the batch.
func (h BatchHeader) Count() int32 { return int32(h.LastOffset - h.BaseOffset + 1) }

// Bounds has the first and the next offset of a partition, and its history.
type Bounds struct {
	Earliest      int64 // offset of the oldest record that is still stored
	HighWatermark int64 // offset of the next record
	TopicID       string
	// History identifies the current history of the partition. A new one starts each time the
	// store is restored from a backup. Ended has the earlier ones, oldest first.
	History uint32
	Ended   []EndedHistory
	// Holes means that records from Earliest on have been erased; see [Eraser].
	Holes bool
	// Closed says that the topic is closed, so HighWatermark is final.
	Closed bool
	// LastArrivalMs is the arrival time of the newest record that the topic has had in any partition, and OpenedMs the
	// time on the same clock at which the engine was opened. Both count from 1970, and are 0 if the engine does not say.
	LastArrivalMs, OpenedMs int64
	// FirstArrivalSinceOpenMs is the arrival time of the first record that the topic has received since the engine was
	// opened. It is 0 if there is none, or if the engine does not say. A cursor with a time between this and LastArrivalMs
	// was issued after the last startup, so the server need not check it for a rollback of the disk.
	FirstArrivalSinceOpenMs int64
}

// EndsAt reports whether a reader that has come to an offset has all records that the partition will ever have.
func (b *Bounds) EndsAt(offset int64) bool { return b.Closed && offset >= b.HighWatermark }

// EndedHistory is a history that ended because the store was restored from a backup.
type EndedHistory struct {
	ID  uint32
	End int64 // the records from this offset on were lost
}

// Continues reports whether the records before offset are the same as in the given history. If
// so, a reader with that position can continue.
func (b *Bounds) Continues(history uint32, offset int64) bool {
	for i := len(b.Ended) - 1; i >= 0 && history != b.History; i-- {
		if offset > b.Ended[i].End {
			return false
		}
		if b.Ended[i].ID == history {
			return true
		}
	}
	return history == b.History || offset == 0 // there is nothing before it
}

// PartitionInfo describes a partition.
type PartitionInfo struct {
	Partition
	Bounds
	Bytes     int64
	Segments  []Segment
	Producers int // live ones
	// Damage is the reason why the partition is out of service; "": it is in service. Segments
	// and Bytes may then be incomplete.
	Damage string
}

// Segment is a part of a partition. Records are appended to the last one.
type Segment struct {
	BaseOffset int64
	NextOffset int64
	Bytes      int64 // of the encoded batches
	Batches    int64
	CreatedAt  time.Time
}
