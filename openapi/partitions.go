package openapi

// Partition describes one partition of a topic.
type Partition struct {
	// The topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The number of the partition, from 0.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The offset of the oldest record that is still stored.
	EarliestOffset int64 `json:"earliestOffset" validate:"required" example:"0"`
	// The offset of the next record that will be appended (the high watermark).
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"312"`
	// The segments, oldest first.
	Segments []Segment `json:"segments" validate:"required"`
	// The number of live producers.
	Producers int `json:"producers" validate:"required" example:"1"`
	// The number of batches that are waiting for their predecessors.
	Parked int `json:"parked" validate:"required" example:"0"`
}

// PartitionList is a page of a topic's partitions, sorted by number.
type PartitionList struct {
	// The partitions.
	Items []Partition `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// Segment is a part of a partition. Retention deletes whole segments.
type Segment struct {
	// The first offset.
	BaseOffset int64 `json:"baseOffset" validate:"required" example:"0"`
	// The offset after the last record.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"312"`
	// The number of batches.
	Batches int64 `json:"batches" validate:"required" example:"1"`
	// When it was opened.
	CreatedAt string `json:"createdAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
}

// BatchHeader describes a stored batch. pid, epoch and baseSeq are null if the append had no
// producer id.
type BatchHeader struct {
	// The offset of the first record.
	BaseOffset int64 `json:"baseOffset" validate:"required" example:"0"`
	// The offset of the last record.
	LastOffset int64 `json:"lastOffset" validate:"required" example:"2"`
	// The number of records.
	Count int32 `json:"count" validate:"required" minimum:"1" maximum:"65536" example:"3"`
	// The size of the encoded batch in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"104"`
	// The producer id, or null.
	PID *int64 `json:"pid" validate:"required" extensions:"x-nullable" example:"0"`
	// The producer's epoch, or null.
	Epoch *int64 `json:"epoch" validate:"required" extensions:"x-nullable" example:"0"`
	// The sequence of the first record, or null.
	BaseSeq *int64 `json:"baseSeq" validate:"required" extensions:"x-nullable" example:"0"`
	// When it was stored.
	AppendedAt string `json:"appendedAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The CRC32C of the encoded batch, as eight hexadecimal digits; 00000000 if records of it have been erased.
	CRC string `json:"crc" validate:"required" example:"1f2e3d4c"`
	// How many of its records have been erased; absent if none have.
	Erased int32 `json:"erased,omitzero" minimum:"1" maximum:"65536" example:"1"`
}

// BatchHeaderList is a list of batch headers, sorted by offset.
type BatchHeaderList struct {
	// The headers.
	Items []BatchHeader `json:"items" validate:"required"`
	// The offset at which to continue; at the end of the partition, the high watermark.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The offset of the next record that will be appended.
	HighWatermark int64 `json:"highWatermark" validate:"required" example:"3"`
}

// TrimResponse is the answer to a trim.
type TrimResponse struct {
	// The offset of the oldest record that is still stored.
	EarliestOffset int64 `json:"earliestOffset" validate:"required" example:"3"`
}

// EraseRequest names the records to erase.
type EraseRequest struct {
	// Their offsets, in any order; repeats are allowed. Those below the earliest offset are erased if they are still stored.
	Offsets []int64 `json:"offsets" validate:"required,min=1,max=10000" example:"0,2"`
	// The cursor that the read of this partition returned with the records. With it, the request is refused if the topic
	// has been created again since, or a restore has put other records there.
	Cursor string `json:"cursor,omitzero"`
}

// EraseResponse is the answer to an erasure.
type EraseResponse struct {
	// How many different records could be read until now. A retry gets 0.
	Erased int `json:"erased" validate:"required" maximum:"10000" example:"2"`
}

// SnapshotRequest selects the partitions to take snapshots of; if it is empty, all partitions.
type SnapshotRequest struct {
	// Only partitions of this topic.
	Topic *string `json:"topic,omitzero" example:"orders"`
	// Only this partition of the topic. This needs Topic.
	Partition *int `json:"partition,omitzero" validate:"omitnil,min=0,max=1023" example:"0"`
}

// Snapshot is the state of a partition's producers at an offset.
type Snapshot struct {
	// The topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// Exclusive: the state after all records below this offset.
	Offset int64 `json:"offset" validate:"required" example:"3"`
	// When it was taken.
	CreatedAt string `json:"createdAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// Why it was taken.
	Reason string `json:"reason" validate:"required" enums:"roll,shutdown,request,startup" example:"request"`
	// How many producers are in it.
	Producers int `json:"producers" validate:"required" example:"1"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"75"`
	// The CRC32C of the snapshot, eight hexadecimal digits.
	CRC string `json:"crc" validate:"required" example:"1f2e3d4c"`
}

// SnapshotList is a page of snapshots, sorted by topic, partition and offset.
type SnapshotList struct {
	// The snapshots.
	Items []Snapshot `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// SnapshotsTaken lists the snapshots that a request has taken.
type SnapshotsTaken struct {
	// The snapshots.
	Items []Snapshot `json:"items" validate:"required"`
}

// SnapshotProducer is one producer in a snapshot.
type SnapshotProducer struct {
	// The producer id.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The epoch of the last batch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The first sequence of the oldest remembered batch.
	FirstSeq int64 `json:"firstSeq" validate:"required" example:"0"`
	// The last sequence that was stored.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"2"`
	// The offset of the last record.
	LastOffset int64 `json:"lastOffset" validate:"required" example:"2"`
	// The time of the last batch.
	LastTimestamp string `json:"lastTimestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The remembered batches, oldest first.
	Recent []RememberedBatch `json:"recent" validate:"required" binding:"max=5"`
}

// SnapshotDetail is a snapshot with a page of its producers.
type SnapshotDetail struct {
	Snapshot
	// The producers on this page, sorted by pid.
	Items []SnapshotProducer `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// SnapshotVerification compares a snapshot with the state rebuilt from the log.
type SnapshotVerification struct {
	// Whether the snapshot matches the log.
	Match bool `json:"match" validate:"required" example:"true"`
	// A description of the difference, for each producer that differs.
	Differences []string `json:"differences" validate:"required"`
}
