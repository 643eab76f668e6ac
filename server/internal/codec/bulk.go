package codec

import "github.com/oncelog/oncelog/store"

// Bulk is what stores the records of one request. Package intake makes it. It is declared here because the exported
// webhook.Delivery has a field of this type.
type Bulk struct {
	// Units has a unit for each partition that gets records. The first unit has the first record.
	Units []store.Unit
	// Keys are the idempotency keys of all records, in their order; nil if the request has one key for all.
	Keys []string
	// WithoutKey is how many records had no usable idempotency key; nil unless such records are stored.
	WithoutKey *int64
}
