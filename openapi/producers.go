package openapi

// ProducerID is a newly allocated producer ID with its initial epoch.
type ProducerID struct {
	// The producer ID. No ID is ever allocated twice.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The producer's initial epoch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
}

// ProducerCounters count the outcomes of a producer's appends since the server started.
type ProducerCounters struct {
	// The number of batches that were stored.
	Accepted int64 `json:"accepted" validate:"required" example:"1"`
	// The number of batches that were recognised as retries, and not stored again.
	Duplicate int64 `json:"duplicate" validate:"required" example:"1"`
	// The number of sequence gaps, including those that were still open when the server started. Each gap counts once,
	// however often the out-of-order batch is retried.
	OutOfOrder int64 `json:"outOfOrder" validate:"required" example:"0"`
	// The number of batches rejected because their epoch was stale.
	Fenced int64 `json:"fenced" validate:"required" example:"0"`
	// The number of batches rejected because their sequence numbers had already been used for different
	// records.
	Reused int64 `json:"reused" validate:"required" example:"0"`
	// The number of batches that arrived out of order, and were stored after waiting for earlier batches.
	Held int64 `json:"held" validate:"required" example:"0"`
}

// RememberedBatch is one of a producer's most recent batches in a partition, which the server remembers to
// detect duplicates.
type RememberedBatch struct {
	// The sequence number of the batch's first record.
	BaseSeq int64 `json:"baseSeq" validate:"required" example:"0"`
	// The sequence number of the batch's last record.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"2"`
	// The offset of the batch's first record.
	BaseOffset int64 `json:"baseOffset" validate:"required" example:"0"`
}

// PartitionProducer is the state of a producer in a partition.
type PartitionProducer struct {
	// The producer's name; absent for an unnamed producer.
	Name string `json:"name,omitempty" example:"importer"`
	// The name of the topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The epoch of the producer's last batch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The first sequence number of the oldest batch that is remembered for duplicate detection.
	FirstSeq int64 `json:"firstSeq" validate:"required" example:"0"`
	// The producer's last stored sequence number.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"2"`
	// The baseSeq for the next batch. Present only for named producers, whose sequence numbers continue across
	// epochs.
	NextSeq *int64 `json:"nextSeq,omitzero" example:"3"`
	// The offset of the producer's last record. It is null if the server stores its records in Kafka, which
	// does not report this offset for all producers.
	LastOffset *int64 `json:"lastOffset" validate:"required" extensions:"x-nullable" example:"2"`
	// When the producer's last batch was stored.
	LastTimestamp string `json:"lastTimestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// When the producer's state expires if it stays idle; null for a named producer, which never expires.
	ExpiresAt *string `json:"expiresAt" validate:"required" extensions:"x-nullable" format:"date-time" example:"2026-01-09T03:04:05.678Z"`
	// The producer's most recent batches, which are remembered for duplicate detection, oldest first.
	Recent []RememberedBatch `json:"recent" validate:"required" binding:"max=5"`
	// The producer's appends to this partition, counted by outcome.
	Counters ProducerCounters `json:"counters" validate:"required"`
	// The batches that arrived out of order and are waiting for earlier batches, sorted by baseSeq; absent if
	// there are none.
	Held []HeldBatch `json:"held,omitempty"`
}

// PartitionProducerList is a page of a partition's producers, sorted by pid.
type PartitionProducerList struct {
	// The producers on this page.
	Items []PartitionProducer `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// ProducerSummary aggregates a producer's state over all partitions in which it has not expired.
type ProducerSummary struct {
	// The producer's name; absent for an unnamed producer.
	Name string `json:"name,omitempty" example:"importer"`
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The producer's highest epoch in any partition.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The number of partitions in which the producer has unexpired state.
	Partitions int `json:"partitions" validate:"required" minimum:"1" example:"1"`
	// When the producer last stored a batch in any partition.
	LastTimestamp string `json:"lastTimestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// When the producer's state will have expired in all partitions if it stays idle; null for a named
	// producer, which never expires.
	ExpiresAt *string `json:"expiresAt" validate:"required" extensions:"x-nullable" format:"date-time" example:"2026-01-09T03:04:05.678Z"`
	// The producer's appends, counted by outcome.
	Counters ProducerCounters `json:"counters" validate:"required"`
	// The producer's most recent batch in any partition.
	Newest NewestBatch `json:"newest" validate:"required"`
}

// NewestBatch describes the newest batch of a producer in any partition.
type NewestBatch struct {
	// The name of the topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The sequence number of the batch's last record.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"2"`
	// The offset of the producer's last record. It is null if the server stores its records in Kafka, which
	// does not report this offset for all producers.
	LastOffset *int64 `json:"lastOffset" validate:"required" extensions:"x-nullable" example:"2"`
}

// ProducerList is a page of producers.
type ProducerList struct {
	// The producers on this page.
	Items []ProducerSummary `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
	// Only with `withFindings=true`: up to `limit` further producers that match the filters. They have an open
	// finding, or have left a gap within the last day and have no state. Those with an open finding come first.
	WithFindings []ProducerWithFinding `json:"withFindings,omitzero"`
	// True if `withFindings` is incomplete because of `limit`; otherwise absent.
	HasMoreWithFindings bool `json:"hasMoreWithFindings,omitzero"`
}

// ProducerWithFinding is a producer that a finding names. If it has no state, because it has stored nothing or has
// expired, the fields describe its last refused batch instead of its newest stored one.
type ProducerWithFinding struct {
	// The producer's name; absent for an unnamed producer.
	Name string `json:"name,omitempty" example:"importer"`
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The producer's highest epoch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The number of partitions in which the producer has unexpired state.
	Partitions int `json:"partitions" validate:"required" example:"0"`
	// True if the producer has stored batches, but has no state any more; otherwise absent.
	HasExpired bool `json:"hasExpired,omitzero"`
	// The topic of the producer's newest batch.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition of that batch.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The sequence number after that batch; 0 if the producer has no state.
	NextSeq int64 `json:"nextSeq" validate:"required" example:"0"`
	// The time of that batch.
	LastTimestamp string `json:"lastTimestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The producer's appends, counted by outcome.
	Counters ProducerCounters `json:"counters" validate:"required"`
}

// Producer is one producer and its state in each partition.
type Producer struct {
	// The producer's name; absent for an unnamed producer.
	Name string `json:"name,omitempty" example:"importer"`
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The current epoch; only for named producers.
	Epoch *int64 `json:"epoch,omitzero" example:"0"`
	// The producer's state in each partition that it has written to, sorted by topic and partition.
	Partitions []PartitionProducer `json:"partitions" validate:"required"`
	// The producer's most recent rejected appends since the server started, newest first. The list may be
	// incomplete.
	Rejected []Refusal `json:"rejected" validate:"required"`
	// The caller (token name) that owns the producer's name; only with `owner=true`. Absent for an unnamed
	// producer, and for a name that was claimed without access control.
	Owner string `json:"owner,omitzero" example:"shop"`
}

// Bookmark is the latest text that a named producer has stored with a batch in a partition.
type Bookmark struct {
	// The name of the topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The producer's next sequence number after the batch that carried the bookmark. If the producer's current
	// nextSeq is higher, it has since stored batches without a bookmark.
	NextSeq int64 `json:"nextSeq" validate:"required" example:"3"`
	// The text that the producer sent. The server does not interpret it.
	Bookmark string `json:"bookmark" validate:"required" maxLength:"256" example:"line=3"`
}

// BookmarkList holds all bookmarks of a producer.
type BookmarkList struct {
	// At most one bookmark for each partition, sorted by topic and partition.
	Items []Bookmark `json:"items" validate:"required"`
}

// Refusal describes a batch that was rejected by the producer sequence or epoch check.
type Refusal struct {
	// When the batch was rejected.
	At string `json:"at" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The name of the topic.
	Topic string `json:"topic" validate:"required" example:"orders"`
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The producer ID.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The epoch of the batch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The sequence number of the rejected batch's first record.
	BaseSeq int64 `json:"baseSeq" validate:"required" example:"5"`
	// The sequence number of the rejected batch's last record.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"6"`
	// The outcome of the append, which is always `refused`.
	Outcome string `json:"outcome" validate:"required" enums:"refused" example:"refused"`
	// The error code with which the batch was rejected.
	Code string `json:"code" validate:"required" enums:"out-of-order-sequence,sequence-overlap,sequence-reused,producer-fenced,producer-expired" example:"out-of-order-sequence"`
	// For out-of-order-sequence errors, true if records are really missing, meaning that the gap cannot be
	// explained by concurrent requests arriving out of order.
	Lasting bool `json:"lasting,omitzero" example:"true"`
	// The sequence number that the partition expected.
	ExpectedSeq *int64 `json:"expectedSeq,omitzero" example:"3"`
	// The producer's epoch in the partition, or its last epoch if its state had expired.
	CurrentEpoch *int64 `json:"currentEpoch,omitzero" example:"0"`
	// The offset of the stored batch with the same sequence numbers.
	Offset *int64 `json:"offset,omitzero" example:"2"`
	// How long the batch waited for batches with earlier sequence numbers before it was rejected, in
	// milliseconds.
	WaitedMs *int64 `json:"waitedMs,omitzero" example:"12"`
}

// HeldBatch is a batch that arrived out of order, and is waiting for batches with earlier sequence numbers.
type HeldBatch struct {
	// The producer epoch of the batch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The sequence number of the batch's first record.
	BaseSeq int64 `json:"baseSeq" validate:"required" example:"5"`
	// The sequence number of the batch's last record.
	LastSeq int64 `json:"lastSeq" validate:"required" example:"6"`
	// When the batch arrived.
	Since string `json:"since" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
}
