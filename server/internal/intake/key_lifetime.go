package intake

import (
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store"
)

// maxImportKeyLifetime covers a yearly import, because a run renews the keys that have half of their time left.
// Without a limit, some keys of a deleted topic would stay for good.
const maxImportKeyLifetime = 800 * 24 * time.Hour

// recordKeysLifetime returns the minimum time for which the per-record idempotency keys are remembered.
//
// Keys that are hashes never last as long as their records, because the same content may be a new event some weeks
// later. A request that also has a record with an id is different: if it is identical, it is a repeated import.
func (c *requestConverter) recordKeysLifetime() time.Duration {
	if !c.KeysAsRecords {
		return c.KeepKeys
	}

	areHashes := slices.ContainsFunc(c.IdempotencyKeyFrom, place.Place.IsDigest) || !slices.Contains(c.substituted, false)
	if areHashes {
		return c.KeepKeys
	}
	return importKeyLifetime(&c.req.Topic.Config)
}

// importKeyLifetime returns how long a topic can keep a record, up to maxImportKeyLifetime. It returns 0, which leaves
// the topic's IdempotencyMs in force, if the operator has set that or has limited the topic's size.
func importKeyLifetime(topic *store.Config) time.Duration {
	switch {
	case topic.IdempotencyMs != store.DefaultConfig().IdempotencyMs || topic.RetentionBytes != store.Keep:
		return 0
	case topic.RetentionMs == store.Keep:
		return maxImportKeyLifetime
	}

	// Retention deletes whole segments, so a record can outlast it by the age of one.
	lifetimeMs := min(topic.RetentionMs+topic.RollMs(), maxImportKeyLifetime.Milliseconds())
	return time.Duration(lifetimeMs) * time.Millisecond
}
