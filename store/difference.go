package store

import "cmp"

// A Difference says how the records of a write differ from those that are stored under its idempotency key. It has
// nothing of the stored records, because the caller may not be allowed to read them. A comparison ends at the first
// record that differs in more than its timestamp, so there can be further differences.
type Difference struct {
	RecordCount, RecordKey, Value, Headers, Timestamp bool
	// HeaderName is the write's header that differs. It is empty if the write only lacks a header, or has its headers in
	// another order.
	HeaderName string
}

// IsZero reports whether no difference was found.
func (d Difference) IsZero() bool { return d == Difference{} }

// IsAtMostTimestamp reports whether no difference was found, or only one in timestamps.
func (d Difference) IsAtMostTimestamp() bool { return d == Difference{Timestamp: d.Timestamp} }

// Plus returns the differences of both.
func (d Difference) Plus(other Difference) Difference {
	return Difference{
		RecordCount: d.RecordCount || other.RecordCount,
		RecordKey:   d.RecordKey || other.RecordKey,
		Value:       d.Value || other.Value,
		Headers:     d.Headers || other.Headers,
		Timestamp:   d.Timestamp || other.Timestamp,
		HeaderName:  cmp.Or(d.HeaderName, other.HeaderName),
	}
}
