package kafka

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/store/batch"
)

const (
	// keyCountShareInterval is how often a gateway writes its counts of idempotency keys to the settings topic.
	keyCountShareInterval = time.Minute
	// maxKeyChanges limits how many changes of each kind one write has, so that its batch stays small.
	maxKeyChanges = 1000
)

// shareKeyCounts writes this gateway's new counts and layouts of keys to the settings topic, and deletes those that have
// expired, including those of gateways that have stopped. After a failure, the next call tries again.
func (s *Store) shareKeyCounts(ctx context.Context) {
	grownCounts, expiredCounts := s.keys.changes(time.Now())
	newLayouts, expiredLayouts := s.layouts.changes(time.Now())

	var records []*batch.Record
	for id, keys := range grownCounts {
		records = append(records, newSettingsTopicRecord(id.recordKey(), strconv.AppendInt(nil, keys, 10)))
	}
	for _, id := range firstKeyChanges(expiredCounts) {
		records = append(records, newSettingsTopicRecord(id.recordKey(), nil))
	}
	for _, layout := range firstKeyChanges(newLayouts) {
		records = append(records, newLayoutRecord(layout))
	}
	for _, layout := range firstKeyChanges(expiredLayouts) {
		records = append(records, newSettingsTopicRecord(layout.recordKey(), nil))
	}
	if len(records) == 0 {
		return
	}

	if err := s.writeInternalRecords(ctx, records...); err != nil && !isTransient(err) {
		s.log.WarnContext(ctx, "could not share the count of idempotency keys with the other gateways", slog.Any("error", err))
	}
}

func firstKeyChanges[T any](changes []T) []T { return changes[:min(len(changes), maxKeyChanges)] }

func newLayoutRecord(l keyLayout) *batch.Record {
	return newSettingsTopicRecord(l.recordKey(), []byte("true"))
}
