// Package handlercall lets package consumer wait for the records that a call of its handler has sent, without adding to
// the public API. Package producer implements it.
package handlercall

import "context"

// A Call is the context for one call of a worker's handler. Every producer adds to it the records that are sent with
// this context, or with one derived from it.
type Call interface {
	context.Context

	// End takes the handler's result, and returns the call's. If the handler has succeeded, End waits for the records,
	// and returns the first failure that the handler has not received. Records that are sent later are not tracked.
	End(handlerErr error) error
}

// Begin returns the context for a new call. Package producer sets it.
var Begin func(parent context.Context) Call
