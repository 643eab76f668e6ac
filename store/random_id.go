package store

import "context"

type randomProducerIDContextKey struct{}

// RandomID returns a context in which InitProducer and ClaimName issue a producer ID that another store is
// unlikely to issue. Engines may ignore this hint.
//
// By default, every new store issues IDs from 0. If a server restarts with an empty data directory, a producer
// that is still running could then share its ID with a new producer, and identical records from the two would
// be mistaken for retries.
func RandomID(ctx context.Context) context.Context {
	return context.WithValue(ctx, randomProducerIDContextKey{}, true)
}

// WantsRandomID reports whether ctx comes from [RandomID], which asks for a random producer ID instead of the
// next consecutive one.
func WantsRandomID(ctx context.Context) bool { return ctx.Value(randomProducerIDContextKey{}) != nil }
