package store

import "context"

type deferReplicationWaitContextKey struct{}

// ConfirmLater returns a context in which PutSetting returns as soon as the setting is on the local disk, without
// waiting for replication to a bucket. The caller must call [Engine.Confirm] before it reports success. It can release
// its locks in between, so that many changes to one setting share a single write to the bucket. Other engine methods
// are not affected.
func ConfirmLater(ctx context.Context) context.Context {
	return context.WithValue(ctx, deferReplicationWaitContextKey{}, true)
}

// ConfirmsLater reports whether ctx comes from [ConfirmLater], which lets PutSetting return before the setting
// is replicated.
func ConfirmsLater(ctx context.Context) bool {
	return ctx.Value(deferReplicationWaitContextKey{}) != nil
}
