// Package combinetest lets tests inject faults into requests that combine the batches of several partitions. A
// producer normally sends no such request through a custom transport.
package combinetest

import "net/http"

// Transport wraps a custom transport that knows POST /appends.
type Transport struct {
	http.RoundTripper

	// Forced makes the producer use that route for every batch that may take it, however few partitions are busy,
	// and without pausing after a failure.
	Forced bool
}
