package webhook

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// resentPrefix, followed by a consumer name, is the name of the topic setting that stores the offsets that were
// resent manually (see [resentOffsetsByPartition]).
const resentPrefix = "resent/"

// maxResentRanges limits how many ranges of manually resent offsets are stored for one consumer.
const maxResentRanges = 1000

// resentOffsetsByPartition holds, by partition, the offsets of records that were resent manually and have no
// dead letter. A resend commits no offset, so without this set the delivery trace of a skipped record would
// still say "skipped" after a successful resend.
type resentOffsetsByPartition map[int]offsets.Set

// parseResentOffsets decodes the stored offsets. An invalid value counts as empty.
func parseResentOffsets(value []byte) (all resentOffsetsByPartition) {
	if json.Unmarshal(value, &all) != nil {
		return nil
	}
	return all
}

// wasResent reports whether a record without a dead letter was resent manually to a consumer's target.
func (c *settingsCache) wasResent(id consumerID, record letters.Position) bool {
	all, _ := c.resent.Get(id.topicID, id.consumer)
	return all[record.Partition].Contains(record.Offset)
}

// addOffset inserts a record's offset. If the set already holds maxResentRanges ranges, it first evicts the lowest
// range of the partition that has the most.
func (all resentOffsetsByPartition) addOffset(record letters.Position) {
	total := 0
	for _, set := range all {
		total += set.Len()
	}
	if total >= maxResentRanges {
		fullest := slices.MaxFunc(slices.Sorted(maps.Keys(all)), func(a, b int) int {
			return all[a].Len() - all[b].Len()
		})
		all[fullest] = offsets.Of(slices.Collect(all[fullest].Ranges())[1:]...)
	}

	added := offsets.Of(offsets.Range{First: record.Offset, Last: record.Offset})
	all[record.Partition] = all[record.Partition].Union(added)
}

// persistResentOffset stores the offset of a manually resent record that has no dead letter, so that the
// record's delivery trace shows it as delivered. Errors are ignored, because the delivery itself succeeded. The
// trace then shows the resend only while the attempt is still in memory.
func (s *Service) persistResentOffset(ctx context.Context, t *store.Topic, consumer string, record letters.Position) {
	ctx, cancel := newMarkingContext(ctx)
	defer cancel()

	_ = s.cache.resent.Update(ctx, settings.KeyOf(t, consumer), func(all resentOffsetsByPartition) ([]byte, error) {
		if all[record.Partition].Contains(record.Offset) {
			return nil, nil
		}
		if all == nil {
			all = resentOffsetsByPartition{}
		}
		all.addOffset(record)
		return json.Marshal(all)
	})
}
