// Package progress lets the caller of a long operation of a storage engine, such as a backup, see how far it has
// come. The callback travels in the context, so it passes through any wrapper of the engine.
//
// This package is an implementation detail of oncelog, and can change in any release.
package progress

import "context"

type callbackKey struct{}

// With returns a context whose operation calls report as it goes. Both numbers are in bytes, and total is an
// estimate. report must not block. It may run on another goroutine, but never concurrently with itself, and never
// after the operation has returned.
func With(ctx context.Context, report func(done, total int64)) context.Context {
	return context.WithValue(ctx, callbackKey{}, report)
}

// Report passes an operation's progress to the callback of ctx, if it has one.
func Report(ctx context.Context, done, total int64) {
	if report, ok := ctx.Value(callbackKey{}).(func(done, total int64)); ok {
		report(done, total)
	}
}
