package store

import "context"

type tentativeContextKey struct{}

// Tentative returns a context for an append that its producer will send again by itself if it is rejected, such as
// one of several batches in a request. The rejection is left out of the statistics and raises no finding, because the
// retry may still succeed, and would otherwise be counted a second time. It counts only if the producer keeps being
// rejected in this way.
//
// An atomic write of several appends in such a context only saves work, and each append stands for a write of its own.
// If it is rejected, its caller commits them one by one, so that rejection never counts.
//
// An engine whose partitions can be unavailable one by one may give up on such an append early, so that it does not
// delay the other batches. It then fails with CodeUnsupported, or with CodeCommitTimeout if it may be stored.
func Tentative(ctx context.Context) context.Context {
	return context.WithValue(ctx, tentativeContextKey{}, true)
}

// IsTentative reports whether ctx comes from [Tentative].
func IsTentative(ctx context.Context) bool { return ctx.Value(tentativeContextKey{}) != nil }
