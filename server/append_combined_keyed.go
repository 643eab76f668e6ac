package server

import (
	"context"
	"slices"

	"github.com/oncelog/oncelog/server/internal/lazyctx"
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// This file commits the items of a request to POST /appends that have idempotency keys. Each is the same atomic write
// as on its partition's route.

// headerKeyedAppends tells a client, in the acknowledgement of a single batch with an idempotency key, that
// POST /appends takes such batches. Its value is the most that a request may hold.
const headerKeyedAppends = "Oncelog-Keyed-Appends"

// takesKeyedItems is false for a gateway, where one unavailable partition would delay the items of all others.
func takesKeyedItems(st store.Engine) bool { return !traits.Of(st).PartitionOutages }

// commitKeyed sets the results of the items at the given indexes. keys has the idempotency key of every item.
func (c *itemCommitter) commitKeyed(ctx context.Context, indexes []int, keys []store.Key) {
	c.commitEach(ctx, indexes, keys)

	again := slices.DeleteFunc(indexes, func(i int) bool { return !c.server.shouldAutoCreate(c.item(i), c.errs[i]) })
	for _, i := range again {
		c.errs[i] = c.server.autoCreateTopic(ctx, c.exchange.Caller, c.engine, c.item(i))
	}

	again = slices.DeleteFunc(again, func(i int) bool { return c.errs[i] != nil })
	c.commitEach(ctx, again, keys)
}

func (c *itemCommitter) commitEach(ctx context.Context, indexes []int, keys []store.Key) {
	if len(indexes) == 0 {
		return
	}

	limited := lazyctx.WithTimeout(ctx, c.server.options.CommitTimeout)
	defer limited.Release()

	results, err := c.items.commitEach(limited, c.engine, indexes, keys) //nolint:contextcheck // a child of ctx
	if err != nil {
		c.setError(indexes, c.server.mapDeadlineToCommitTimeout(ctx, err))
		return
	}

	for n, i := range indexes {
		if c.errs[i] = c.server.mapDeadlineToCommitTimeout(ctx, results[n].Err); c.errs[i] == nil {
			c.acks[i] = results[n].Acks[0]
		}
	}
}
