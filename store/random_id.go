package store

import "context"

type randomIDKey struct{}

// RandomID derives a context in which InitProducer and ClaimName issue an id that another store is unlikely to issue.
// Each new store counts from 0. So if a server starts again with an empty directory, a producer that is still running
// would share its id with a new one, and their equal records would pass for retries. An engine may ignore it.
func RandomID(ctx context.Context) context.Context {
	return context.WithValue(ctx, randomIDKey{}, true)
}

// WantsRandomID reports whether ctx comes from [RandomID].
func WantsRandomID(ctx context.Context) bool { return ctx.Value(randomIDKey{}) != nil }
