package openapi

// TopicConfig holds the settings of a topic in a request. An absent member gets its default when
// the topic is created, and keeps its value when the topic is changed.
type TopicConfig struct {
	// The time for which records are kept, in milliseconds; −1: for ever. Only whole segments
	// are deleted.
	RetentionMs *int64 `json:"retentionMs,omitzero" minimum:"-1" example:"-1"`
	// The maximum size of a partition, in bytes; older records are deleted. −1: no limit.
	RetentionBytes *int64 `json:"retentionBytes,omitzero" minimum:"-1" example:"-1"`
	// The size at which a segment is closed, in bytes.
	SegmentBytes *int64 `json:"segmentBytes,omitzero" minimum:"1024" example:"67108864"`
	// The age at which a segment is closed, in milliseconds.
	SegmentMs *int64 `json:"segmentMs,omitzero" minimum:"1" example:"604800000"`
	// The maximum size of the keys, values and headers of a batch together, in bytes.
	MaxBatchBytes *int64 `json:"maxBatchBytes,omitzero" minimum:"1" maximum:"33554432" format:"int64" example:"1048576"`
	// The time after which an idle producer expires, in milliseconds.
	ProducerExpiryMs *int64 `json:"producerExpiryMs,omitzero" minimum:"1" example:"604800000"`
	// The maximum number of producers in a partition. Beyond it, those that have been idle longest expire.
	MaxProducers *int64 `json:"maxProducers,omitzero" minimum:"1" example:"1000000"`
	// How long an Idempotency-Key is remembered, in milliseconds.
	IdempotencyMs *int64 `json:"idempotencyMs,omitzero" minimum:"1" example:"604800000"`
	// Refuse appends without pid, epoch and baseSeq, or an Idempotency-Key.
	RequireIdempotence *bool `json:"requireIdempotence,omitzero" example:"false"`
	// The time after its last append or change at which the topic is deleted, in milliseconds; 0: never.
	// Under a stream prefix, the default is that of the prefix.
	ExpireAfterMs *int64 `json:"expireAfterMs,omitzero" minimum:"0" example:"0"`
	// Up to 512 bytes of text for your own use.
	Label *string `json:"label,omitzero" maxLength:"512"`
}

// CreateTopicRequest describes a new topic.
type CreateTopicRequest struct {
	// The name: letters, digits, dots, underscores and hyphens, but not just . or ..
	Name string `json:"name" validate:"required,topicname" minLength:"1" maxLength:"249" example:"orders"`
	// The number of partitions.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"1"`
	TopicConfig
}

// PutTopicRequest holds the settings that a topic must have.
type PutTopicRequest struct {
	// The number of partitions.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"1"`
	TopicConfig
}

// UpdateTopicRequest is a merge patch (RFC 7396): absent members stay as they are, and null
// resets a member to its default, unless the body has the member clear. The number of partitions can only grow.
type UpdateTopicRequest struct {
	// The new number of partitions, which cannot be lower than the current one.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"2"`
	TopicConfig
}

// TopicSettings holds the current settings of a topic. Add a new setting here, to [TopicConfig]
// and to store.Config, which must have the same members in the same order.
type TopicSettings struct {
	// The time for which records are kept, in milliseconds; −1: for ever. Only whole segments
	// are deleted.
	RetentionMs int64 `json:"retentionMs" validate:"required" minimum:"-1" example:"-1"`
	// The maximum size of a partition, in bytes; older records are deleted. −1: no limit.
	RetentionBytes int64 `json:"retentionBytes" validate:"required" minimum:"-1" example:"-1"`
	// The size at which a segment is closed, in bytes.
	SegmentBytes int64 `json:"segmentBytes" validate:"required" minimum:"1024" example:"67108864"`
	// The age at which a segment is closed, in milliseconds.
	SegmentMs int64 `json:"segmentMs" validate:"required" minimum:"1" example:"604800000"`
	// The maximum size of the keys, values and headers of a batch together, in bytes.
	MaxBatchBytes int64 `json:"maxBatchBytes" validate:"required" minimum:"1" maximum:"33554432" format:"int64" example:"1048576"`
	// The time after which an idle producer expires, in milliseconds.
	ProducerExpiryMs int64 `json:"producerExpiryMs" validate:"required" minimum:"1" example:"604800000"`
	// The maximum number of producers in a partition. Beyond it, those that have been idle longest expire.
	MaxProducers int64 `json:"maxProducers" validate:"required" minimum:"1" example:"1000000"`
	// How long an Idempotency-Key is remembered, in milliseconds.
	IdempotencyMs int64 `json:"idempotencyMs" validate:"required" minimum:"1" example:"604800000"`
	// Refuse appends without pid, epoch and baseSeq, or an Idempotency-Key.
	RequireIdempotence bool `json:"requireIdempotence" validate:"required" example:"false"`
	// The time after its last append or change at which the topic is deleted, in milliseconds; 0: never.
	ExpireAfterMs int64 `json:"expireAfterMs" validate:"required" minimum:"0" example:"0"`
	// Text for your own use; absent if it is empty.
	Label string `json:"label,omitzero" maxLength:"512"`
}

// Topic describes a topic.
type Topic struct {
	// The name.
	Name string `json:"name" validate:"required" example:"orders"`
	// The id of the topic. A new topic with the same name gets another one.
	ID string `json:"id" validate:"required" example:"6f1d0b2a9c3e4d58"`
	// The number of partitions.
	Partitions int `json:"partitions" validate:"required" minimum:"1" maximum:"1024" example:"1"`
	TopicSettings
	// The version of the settings. It grows with each change and with the closing, and is a part of the ETag.
	Version int64 `json:"version" validate:"required" minimum:"1" example:"1"`
	// When the topic was created. A Kafka cluster does not tell.
	CreatedAt string `json:"createdAt,omitzero" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// When the topic was last restored from a backup, if ever. Offsets from before may mean other records now.
	RestoredAt string `json:"restoredAt,omitzero" format:"date-time"`
	// When the topic was closed; absent while it is open.
	ClosedAt string `json:"closedAt,omitzero" format:"date-time"`
	// When the topic is deleted unless it is used again; absent if it does not expire. The ETag does not cover it.
	ExpiresAt string `json:"expiresAt,omitzero" format:"date-time"`
	// The totals of all partitions; only in a list with totals=true.
	Totals *TopicTotals `json:"totals,omitzero"`
}

// TopicTotals sums up the partitions of a topic.
type TopicTotals struct {
	// The number of records that are still stored.
	Records int64 `json:"records" validate:"required" example:"3"`
	// The number of records that were ever appended.
	Appended int64 `json:"appended" validate:"required" example:"3"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"312"`
	// The number of batches that are waiting for their predecessors.
	Parked int `json:"parked" validate:"required" example:"0"`
	// How many consumers it has.
	Consumers int `json:"consumers" validate:"required" example:"0"`
}

// TopicList is a page of topics, sorted by name.
type TopicList struct {
	// The topics.
	Items []Topic `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// StreamPrefix is the beginning of the names of short-lived topics. Their first append creates them,
// and the scope produce may create, close and delete them.
type StreamPrefix struct {
	// The beginning of the names. The longest prefix that matches counts.
	Prefix string `json:"prefix" validate:"required" example:"chat."`
	// The default of their expireAfterMs, and the longest that the scope produce may set; 0: never.
	ExpireAfterMs int64 `json:"expireAfterMs" validate:"required" minimum:"0" example:"86400000"`
}
