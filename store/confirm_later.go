package store

import "context"

type confirmLaterKey struct{}

// ConfirmLater derives a context in which a [Replicated] engine's PutSetting returns as soon as the setting is on this
// server's disk. The caller calls [Confirm] before it reports a success. It can release a lock in between, so that
// many changes of one setting share a write to the bucket. Other calls ignore it.
func ConfirmLater(ctx context.Context) context.Context {
	return context.WithValue(ctx, confirmLaterKey{}, true)
}

// ConfirmsLater reports whether ctx comes from [ConfirmLater].
func ConfirmsLater(ctx context.Context) bool { return ctx.Value(confirmLaterKey{}) != nil }
