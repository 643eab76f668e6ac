package webhook

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// resentPrefix begins the name of the setting with a consumer's [resentRecords]. The consumer's name follows.
const resentPrefix = "resent/"

// maxResentRanges is the number of ranges in that setting.
const maxResentRanges = 1000

// resentRecords are the records without a dead letter that a resend has delivered, by partition. A resend moves no
// position, so the story of a skipped record would otherwise go on saying that it was skipped.
type resentRecords map[int]offsets.Set

func (c *settingsCache) resentRecords(id consumerID) resentRecords {
	all := resentRecords{}
	if value := c.rawValue(settingID{id.topicID, resentPrefix + id.consumer}); value != nil && json.Unmarshal(value, &all) != nil {
		return resentRecords{}
	}
	return all
}

// add adds a record. If there is no room for it, the partition with the most ranges forgets its lowest.
func (all resentRecords) add(record letters.Position) {
	total := 0
	for _, set := range all {
		total += set.Len()
	}
	if total >= maxResentRanges {
		fullest := slices.MaxFunc(slices.Sorted(maps.Keys(all)), func(a, b int) int { return all[a].Len() - all[b].Len() })
		all[fullest] = offsets.Of(slices.Collect(all[fullest].Ranges())[1:]...)
	}
	all[record.Partition] = all[record.Partition].Union(offsets.Of(offsets.Range{First: record.Offset, Last: record.Offset}))
}

// persistResentOffset remembers that a resend has delivered a record that has no dead letter. If it fails, the record has been
// delivered all the same, so it returns no error; the story then knows of it only as long as it remembers the attempt.
func (s *Service) persistResentOffset(ctx context.Context, t *store.Topic, consumer string, record letters.Position) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markResentTimeout)
	defer cancel()
	unlock, err := s.lockSetting(ctx, t.Name, resentPrefix+consumer)
	if err != nil {
		return
	}
	defer unlock()
	cache, err := s.currentSettings(ctx)
	if err != nil {
		return
	}
	all := cache.resentRecords(consumerID{t.ID, consumer})
	if all[record.Partition].Contains(record.Offset) {
		return
	}
	all.add(record)
	if value, err := json.Marshal(all); err == nil {
		_ = s.settings.PutSetting(ctx, store.Setting{Topic: t.Name, TopicID: t.ID, Name: resentPrefix + consumer, Value: value})
	}
}
