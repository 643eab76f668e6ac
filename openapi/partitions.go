package openapi

// Partition describes one partition of a topic.
type Partition struct {
	// The name of the topic.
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
	// The number of producers with unexpired state in the partition.
	Producers int `json:"producers" validate:"required" example:"1"`
	// The number of batches that arrived out of order, and are waiting for batches with earlier sequence
	// numbers.
	Parked int `json:"parked" validate:"required" example:"0"`
	// The number of records between earliestOffset and nextOffset that were erased; absent if there are none.
	Erased int64 `json:"erased,omitzero" example:"0"`
	// If the partition was added to its topic, the partitions that have the older records of its keys, in ascending
	// order. Present only if the request has the parameter `parents`, and there are any.
	Parents []int `json:"parents,omitzero" example:"0"`
}

// PartitionList is a page of a topic's partitions, sorted by number.
type PartitionList struct {
	// The partitions on this page.
	Items []Partition `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// Segment is a contiguous range of a partition's log. Retention deletes whole segments.
type Segment struct {
	// The first offset in the segment.
	BaseOffset int64 `json:"baseOffset" validate:"required" example:"0"`
	// The offset after the segment's last record.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"312"`
	// The number of batches in the segment.
	Batches int64 `json:"batches" validate:"required" example:"1"`
	// When the segment was created.
	CreatedAt string `json:"createdAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
}

// BatchHeader describes a stored batch. pid, epoch and baseSeq are null if the append had no producer ID.
type BatchHeader struct {
	// The offset of the first record.
	BaseOffset int64 `json:"baseOffset" validate:"required" example:"0"`
	// The offset of the last record.
	LastOffset int64 `json:"lastOffset" validate:"required" example:"2"`
	// The number of records in the batch.
	Count int32 `json:"count" validate:"required" minimum:"1" maximum:"65536" example:"3"`
	// The size of the encoded batch in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"104"`
	// The producer ID; null if the batch was appended without one.
	PID *int64 `json:"pid" validate:"required" extensions:"x-nullable" example:"0"`
	// The producer's epoch; null if the batch has no producer ID.
	Epoch *int64 `json:"epoch" validate:"required" extensions:"x-nullable" example:"0"`
	// The sequence number of the first record; null if the batch has no producer ID.
	BaseSeq *int64 `json:"baseSeq" validate:"required" extensions:"x-nullable" example:"0"`
	// When the batch was stored.
	AppendedAt string `json:"appendedAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The CRC32C of the encoded batch, as eight hexadecimal digits; 00000000 if any of its records were erased.
	CRC string `json:"crc" validate:"required" example:"1f2e3d4c"`
	// The number of erased records in the batch; absent if there are none.
	Erased int32 `json:"erased,omitzero" minimum:"1" maximum:"65536" example:"1"`
}

// BatchHeaderList is a list of batch headers, sorted by offset.
type BatchHeaderList struct {
	// The batch headers.
	Items []BatchHeader `json:"items" validate:"required"`
	// The offset from which to request the next page. At the end of the partition, it equals the high
	// watermark.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The offset of the next record that will be appended.
	HighWatermark int64 `json:"highWatermark" validate:"required" example:"3"`
}

// TrimResponse is the result of trimming a partition, which deletes its oldest records.
type TrimResponse struct {
	// The offset of the oldest record that is still stored.
	EarliestOffset int64 `json:"earliestOffset" validate:"required" example:"3"`
}

// EraseRequest names the records to erase.
type EraseRequest struct {
	// The offsets of the records to erase, in any order; duplicates are allowed. Records below the partition's
	// earliest offset are erased too if their bytes are still stored.
	Offsets []int64 `json:"offsets" validate:"required,min=1,max=10000" example:"0,2"`
	// The cursor that was returned when you read these records from the partition. If it is set, the request is
	// rejected when the offsets may now refer to different records, because the topic was recreated or
	// restored.
	Cursor string `json:"cursor,omitzero"`
}

// EraseResponse is the result of erasing records.
type EraseResponse struct {
	// The number of distinct records that were readable before this request erased them. A retry returns 0.
	Erased int `json:"erased" validate:"required" maximum:"10000" example:"2"`
}

// SnapshotRequest selects the partitions whose producer state is saved in a snapshot. An empty request selects
// all partitions.
type SnapshotRequest struct {
	// Limits the snapshots to the partitions of this topic.
	Topic *string `json:"topic,omitzero" example:"orders"`
	// Limits the snapshots to this partition. Requires the topic field.
	Partition *int `json:"partition,omitzero" validate:"omitnil,min=0,max=1023" example:"0"`
}

// Snapshot is the state of a partition's producers at an offset.
type Snapshot struct {
	// The name of the topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The offset of the snapshot. The snapshot holds the producer state after all records below this offset.
	Offset int64 `json:"offset" validate:"required" example:"3"`
	// When the snapshot was taken.
	CreatedAt string `json:"createdAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// Why the snapshot was taken.
	Reason string `json:"reason" validate:"required" enums:"roll,shutdown,request,startup" example:"request"`
	// The number of producers in the snapshot.
	Producers int `json:"producers" validate:"required" example:"1"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"75"`
	// The CRC32C of the snapshot, eight hexadecimal digits.
	CRC string `json:"crc" validate:"required" example:"1f2e3d4c"`
}

// SnapshotList is a page of snapshots, sorted by topic, partition and offset.
type SnapshotList struct {
	// The snapshots on this page.
	Items []Snapshot `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// SnapshotsTaken lists the snapshots that a request has taken.
type SnapshotsTaken struct {
	// The snapshots that the request created.
	Items []Snapshot `json:"items" validate:"required"`
}

// SnapshotProducer is one producer in a snapshot.
type SnapshotProducer struct {
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The epoch of the producer's last batch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The first sequence number of the oldest batch that is remembered for duplicate detection.
	FirstSeq int64 `json:"firstSeq" validate:"required" example:"0"`
	// The producer's last stored sequence number.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"2"`
	// The offset of the producer's last record.
	LastOffset int64 `json:"lastOffset" validate:"required" example:"2"`
	// When the producer's last batch was stored.
	LastTimestamp string `json:"lastTimestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The producer's most recent batches, which are remembered for duplicate detection, oldest first.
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

// SnapshotVerification is the result of comparing a snapshot with the producer state rebuilt from the log.
type SnapshotVerification struct {
	// Whether the snapshot matches the log.
	Match bool `json:"match" validate:"required" example:"true"`
	// One description for each producer whose state in the snapshot does not match the log.
	Differences []string `json:"differences" validate:"required"`
}
