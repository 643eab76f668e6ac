package openapi

import "encoding/json"

// StoredRecord is a record returned by a read. Its key and value have the representation in which they were
// appended: JSON, text or base64. With ?values=base64 the value is always returned as valueBase64, and with
// ?values=both valueBase64 is returned in addition.
type StoredRecord struct {
	// The offset in the partition.
	Offset int64 `json:"offset" validate:"required" example:"0"`
	// The time that the producer set, or else the time of arrival.
	Timestamp string `json:"timestamp" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The key, if it was stored as text.
	Key *string `json:"key,omitzero" example:"order-17"`
	// The key in base64, if it was stored as bytes.
	KeyBase64 *string `json:"keyBase64,omitzero" format:"byte"`
	// The value, if it was stored as JSON; null is a tombstone.
	Value json.RawMessage `json:"value,omitzero" swaggertype:"object"`
	// The value, if it was stored as text.
	ValueText *string `json:"valueText,omitzero"`
	// The value in base64, if it was stored as bytes, or with ?values=base64 or ?values=both.
	ValueBase64 *string `json:"valueBase64,omitzero" format:"byte"`
	// The media type, if the record was appended as a raw body.
	ContentType *string `json:"contentType,omitzero" example:"image/png"`
	// The headers, in the order in which they were sent.
	Headers []Header `json:"headers" validate:"required"`
}

// TopicRecord is a record together with its partition, as returned when reading a whole topic.
type TopicRecord struct {
	// The partition that contains the record.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	StoredRecord
}

// TopicRecordList is a list of records of a topic. The records of each partition are in order.
type TopicRecordList struct {
	// The records that were read.
	Records []TopicRecord `json:"records" validate:"required"`
	// The cursor to send with the next request to continue reading.
	Cursor string `json:"cursor" validate:"required" example:"AXBu0yEvvnpWAAAAAAADw8jRKg"`
	// Whether the read reached the current end of the topic.
	EndOfTopic bool `json:"endOfTopic" validate:"required" example:"true"`
	// True if the topic is closed to appends and the read reached its end; otherwise absent.
	Closed bool `json:"closed,omitzero"`
}

// RecordList is a list of records of a partition, in order.
type RecordList struct {
	// The records that were read.
	Records []StoredRecord `json:"records" validate:"required"`
	// The offset at which the next read should start.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"3"`
	// The offset of the next record that will be appended.
	HighWatermark int64 `json:"highWatermark" validate:"required" example:"3"`
	// The offset of the oldest record that is still stored.
	EarliestOffset int64 `json:"earliestOffset" validate:"required" example:"0"`
	// True if the topic is closed to appends and the read reached the end of the partition; otherwise absent.
	Closed bool `json:"closed,omitzero"`
	// How many dead letters an admin's search has left out without searching the response in them, because that was
	// encrypted with another secret key, or you are not an admin of the push's topic. Absent if there are none.
	Undecrypted int64 `json:"undecrypted,omitzero"`
	// The cursor for the next read. It is sent in the Next-Cursor response header.
	Cursor string `json:"-"`
	// The number of records scanned by a read that filters with the `key`, `where` or `contains` parameter. It
	// is sent in the Searched-Records response header.
	Searched int64 `json:"-"`
}
