// Package sharedwrite recognises the atomic writes whose appends are independent, and share a write only to save work;
// see [store.Tentative]. Each such append must get the result, and count in the statistics, as if it had been committed
// alone.
package sharedwrite

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// Is reports whether u, when committed with ctx, is a shared write.
func Is(ctx context.Context, u *store.Unit) bool { return len(u.Appends) > 1 && store.IsTentative(ctx) }
