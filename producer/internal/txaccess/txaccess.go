// Package txaccess lets package consumer inspect and combine values of producer.Tx, without adding methods to the
// public API. Package producer sets the functions, and imports this package, so they cannot name its types.
package txaccess

import "context"

// A Destination is a partition to which a transaction appends.
type Destination struct {
	Topic     string
	Partition int
}

var (
	// Init makes tx, a *producer.Tx, an empty transaction of p, a *producer.Producer.
	Init func(ctx context.Context, tx, p any)
	// Destinations returns the partitions to which tx appends, in the order of its request's appends.
	Destinations func(tx any) []Destination
	// Merge adds the records and commits of the transaction src to dst.
	Merge func(dst, src any)
)
