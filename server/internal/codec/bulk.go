package codec

import "github.com/oncelog/oncelog/store"

// Bulk holds the atomic writes that store the records of one request. Package intake builds it. It is declared
// here because the exported webhook.Delivery has a field of this type.
type Bulk struct {
	// Units holds one atomic write for each partition that receives records. Units[0] contains the request's
	// first record.
	Units []store.Unit
	// Keys holds the idempotency key of each record, in request order. It is nil if one key covers the whole
	// request.
	Keys []string
	// WithoutKey counts the records that had no usable idempotency key. It is nil unless the request allows
	// such records to be stored.
	WithoutKey *int64
}
