package openapi

// TopicConfig holds the settings of a topic in a request. An omitted field gets its default when the topic is
// created, and keeps its value when the topic is updated.
type TopicConfig struct {
	// How long records are retained, in milliseconds, or -1 to keep them forever. Only whole segments are
	// deleted, so a record can stay up to twice as long. 0 is refused.
	RetentionMs *int64 `json:"retentionMs,omitzero" minimum:"-1" example:"-1"`
	// The size in bytes above which a partition's oldest segments are deleted, or -1 for no limit. A partition can
	// hold up to twice as much. 0 is refused.
	RetentionBytes *int64 `json:"retentionBytes,omitzero" minimum:"-1" example:"-1"`
	// The size at which a segment is closed, in bytes. Except on Kafka, it is closed earlier at half of
	// `retentionBytes`.
	SegmentBytes *int64 `json:"segmentBytes,omitzero" minimum:"1024" example:"67108864"`
	// The age at which a segment is closed, in milliseconds. Except on Kafka, it is closed earlier at half of
	// `retentionMs`.
	SegmentMs *int64 `json:"segmentMs,omitzero" minimum:"1" example:"604800000"`
	// The maximum total size of the keys, values and headers in one batch, in bytes.
	MaxBatchBytes *int64 `json:"maxBatchBytes,omitzero" minimum:"1" maximum:"33554432" format:"int64" example:"1048576"`
	// The time after which an idle producer expires, in milliseconds.
	ProducerExpiryMs *int64 `json:"producerExpiryMs,omitzero" minimum:"1" example:"604800000"`
	// The maximum number of producers in a partition. Beyond it, those that have been idle longest expire.
	MaxProducers *int64 `json:"maxProducers,omitzero" minimum:"1" example:"1000000"`
	// How long an Idempotency-Key is remembered, in milliseconds. A retry after half of this time starts it again,
	// except on Kafka.
	IdempotencyMs *int64 `json:"idempotencyMs,omitzero" minimum:"1" example:"604800000"`
	// If true, the topic rejects appends that have neither pid, epoch and baseSeq nor an Idempotency-Key
	// header.
	RequireIdempotence *bool `json:"requireIdempotence,omitzero" example:"false"`
	// How long after its last append or update the topic is deleted, in milliseconds; 0 means never. If the
	// topic's name matches one of the server's streamPrefixes (see GET /limits), that prefix determines the
	// default.
	ExpireAfterMs *int64 `json:"expireAfterMs,omitzero" minimum:"0" example:"0"`
	// A free-form label for your own use, up to 512 bytes.
	Label *string `json:"label,omitzero" maxLength:"512"`
}

// CreateTopicRequest describes a new topic.
type CreateTopicRequest struct {
	// The topic name, which may contain letters, digits, dots, underscores and hyphens. The names `.` and `..`
	// are not allowed.
	Name string `json:"name" validate:"required,topicname" minLength:"1" maxLength:"249" example:"orders"`
	// The number of partitions.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"1"`
	TopicConfig
}

// PutTopicRequest holds the desired settings of a topic that is created if it does not exist.
type PutTopicRequest struct {
	// The number of partitions.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"1"`
	TopicConfig
}

// UpdateTopicRequest is a JSON merge patch (RFC 7396) for a topic. Omitted fields keep their values. A null
// field is reset to its default, unless the body has a `clear` field, in which case nulls are ignored. The
// number of partitions can only grow.
type UpdateTopicRequest struct {
	// The new number of partitions, which cannot be lower than the current one.
	Partitions *int `json:"partitions,omitzero" minimum:"1" maximum:"1024" example:"2"`
	TopicConfig
}

// TopicSettings holds the current settings of a topic. A new setting must also be added to [TopicConfig] and to
// store.Config, which must have the same fields as this type, in the same order.
type TopicSettings struct {
	// How long records are retained, in milliseconds, or -1 to keep them forever. Only whole segments are
	// deleted.
	RetentionMs int64 `json:"retentionMs" validate:"required" minimum:"-1" example:"-1"`
	// The size in bytes above which a partition's oldest segments are deleted, or -1 for no limit.
	RetentionBytes int64 `json:"retentionBytes" validate:"required" minimum:"-1" example:"-1"`
	// The size at which a segment is closed, in bytes.
	SegmentBytes int64 `json:"segmentBytes" validate:"required" minimum:"1024" example:"67108864"`
	// The age at which a segment is closed, in milliseconds.
	SegmentMs int64 `json:"segmentMs" validate:"required" minimum:"1" example:"604800000"`
	// The maximum total size of the keys, values and headers in one batch, in bytes.
	MaxBatchBytes int64 `json:"maxBatchBytes" validate:"required" minimum:"1" maximum:"33554432" format:"int64" example:"1048576"`
	// The time after which an idle producer expires, in milliseconds.
	ProducerExpiryMs int64 `json:"producerExpiryMs" validate:"required" minimum:"1" example:"604800000"`
	// The maximum number of producers in a partition. Beyond it, those that have been idle longest expire.
	MaxProducers int64 `json:"maxProducers" validate:"required" minimum:"1" example:"1000000"`
	// How long an Idempotency-Key is remembered, in milliseconds.
	IdempotencyMs int64 `json:"idempotencyMs" validate:"required" minimum:"1" example:"604800000"`
	// If true, the topic rejects appends that have neither pid, epoch and baseSeq nor an Idempotency-Key
	// header.
	RequireIdempotence bool `json:"requireIdempotence" validate:"required" example:"false"`
	// How long after its last append or update the topic is deleted, in milliseconds; 0 means never.
	ExpireAfterMs int64 `json:"expireAfterMs" validate:"required" minimum:"0" example:"0"`
	// A free-form label for your own use; absent if it is empty.
	Label string `json:"label,omitzero" maxLength:"512"`
}

// Topic describes a topic.
type Topic struct {
	// The name of the topic.
	Name string `json:"name" validate:"required" example:"orders"`
	// The unique identifier of the topic. It changes if the topic is deleted and recreated with the same name.
	ID string `json:"id" validate:"required" example:"6f1d0b2a9c3e4d58"`
	// The number of partitions.
	Partitions int `json:"partitions" validate:"required" minimum:"1" maximum:"1024" example:"1"`
	TopicSettings
	// The version of the topic's settings, which is part of the ETag. It increases with each update, and when
	// the topic is closed.
	Version int64 `json:"version" validate:"required" minimum:"1" example:"1"`
	// When the topic was created. Absent for topics stored in Kafka, which does not report it.
	CreatedAt string `json:"createdAt,omitzero" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// When the topic was last restored from a backup, if ever. Offsets obtained before that time may now refer
	// to different records.
	RestoredAt string `json:"restoredAt,omitzero" format:"date-time"`
	// When the topic was closed to appends; absent while it is open.
	ClosedAt string `json:"closedAt,omitzero" format:"date-time"`
	// When the topic will be deleted unless it is used again; absent if it does not expire. Changes to this
	// field do not change the ETag.
	ExpiresAt string `json:"expiresAt,omitzero" format:"date-time"`
	// Statistics summed over all partitions. Present only when listing topics with totals=true.
	Totals *TopicTotals `json:"totals,omitzero"`
	// Whether the topic has a source for webhooks. Present only when listing topics with totals=true and the admin
	// scope.
	HasSource *bool `json:"hasSource,omitzero"`
	// True if the server is a gateway, which stores the topic in Kafka; otherwise absent.
	IsGateway bool `json:"isGateway,omitzero"`
}

// TopicTotals holds statistics summed over all partitions of a topic.
type TopicTotals struct {
	// The number of records that are still stored. On a gateway, it counts offsets, including those of Kafka's
	// transaction markers.
	Records int64 `json:"records" validate:"required" example:"3"`
	// The number of records that were ever appended.
	Appended int64 `json:"appended" validate:"required" example:"3"`
	// The stored size in bytes.
	Bytes int64 `json:"bytes" validate:"required" example:"312"`
	// The number of batches that arrived out of order, and are waiting for batches with earlier sequence
	// numbers.
	Parked int `json:"parked" validate:"required" example:"0"`
	// The number of consumers of the topic.
	Consumers int `json:"consumers" validate:"required" example:"0"`
}

// TopicList is a page of topics, sorted by name.
type TopicList struct {
	// The topics on this page.
	Items []Topic `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// StreamPrefix is a name prefix for short-lived topics. Such a topic is created by its first append, and tokens
// with the produce scope may create, close and delete it.
type StreamPrefix struct {
	// The topic name prefix. If several prefixes match a topic, the longest one applies.
	Prefix string `json:"prefix" validate:"required" example:"chat."`
	// The default expireAfterMs for topics with this prefix, which is also the maximum that a token with the
	// produce scope may set. 0 means that the topics never expire.
	ExpireAfterMs int64 `json:"expireAfterMs" validate:"required" minimum:"0" example:"86400000"`
}
