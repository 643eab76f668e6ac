package delivery

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
)

// saveCountedTimeout limits how long a claim or a seek waits for the counted offsets to be stored.
const saveCountedTimeout = 2 * time.Second

// countedOffsets maps a partition to the offset below which a consumer's missed records have all been counted.
type countedOffsets map[int]int64

// parseCountedOffsets decodes the stored setting. An invalid value is treated as empty.
func parseCountedOffsets(value []byte) (counted countedOffsets) {
	_ = json.Unmarshal(value, &counted)
	return counted
}

// A missedRecordsTracker raises the alerts about missed records. The same gap is seen again and again until the
// consumer commits past it, which never happens on a topic that stays empty. The tracker therefore stores how far
// it has counted. It also keeps that in memory, so that a full disk neither hides a loss nor repeats it. It is safe
// for concurrent use.
type missedRecordsTracker struct {
	incidents status.Incidents
	stored    *settings.Table[countedOffsets]

	mu      sync.Mutex
	counted map[settings.Key]countedOffsets // what this server has counted since it started
}

func newMissedRecordsTracker(stored *settings.Table[countedOffsets]) *missedRecordsTracker {
	return &missedRecordsTracker{stored: stored, counted: map[settings.Key]countedOffsets{}}
}

// countedUpTo returns the offset below which a consumer's missed records in a partition have been counted.
func (t *missedRecordsTracker) countedUpTo(id settings.Key, partition int) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.countedUpToLocked(id, partition)
}

func (t *missedRecordsTracker) countedUpToLocked(id settings.Key, partition int) int64 {
	stored, _ := t.stored.Get(id.TopicID, id.Consumer)
	return max(t.counted[id][partition], stored[partition])
}

// count continues the count of a consumer's missed records up to the offset end, and adds any new ones to its
// alert. missedFrom returns how many there are between an offset and end.
func (t *missedRecordsTracker) count(
	now time.Time, id settings.Key, partition int, end int64, missedFrom func(offset int64) int64,
) {
	t.mu.Lock()
	defer t.mu.Unlock()

	from := t.countedUpToLocked(id, partition)
	if from >= end {
		return
	}

	if t.counted[id] == nil {
		t.counted[id] = countedOffsets{}
	}
	t.counted[id][partition] = end

	if records := missedFrom(from); records > 0 {
		t.incidents.Note(now, newMissedRecordsIncident(id.Topic, id.Consumer, records))
	}
}

// needsSaving reports whether this server has counted further than the stored offsets say.
func (t *missedRecordsTracker) needsSaving(id settings.Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	stored, _ := t.stored.Get(id.TopicID, id.Consumer)
	for partition, offset := range t.counted[id] {
		if offset > stored[partition] {
			return true
		}
	}

	return false
}

// save stores how far this server has counted. If that fails, the next scan tries again.
func (t *missedRecordsTracker) save(ctx context.Context, id settings.Key) {
	ctx, cancel := context.WithTimeout(ctx, saveCountedTimeout)
	defer cancel()

	_ = t.stored.Update(ctx, id, func(stored countedOffsets) ([]byte, error) {
		merged := t.mergedWith(id, stored)
		if maps.Equal(merged, stored) {
			return nil, nil
		}
		return json.Marshal(merged)
	})
}

// mergedWith returns the higher of the stored offset and this server's own for each partition. Another gateway
// may have counted further.
func (t *missedRecordsTracker) mergedWith(id settings.Key, stored countedOffsets) countedOffsets {
	t.mu.Lock()
	defer t.mu.Unlock()

	merged := countedOffsets{}
	maps.Copy(merged, stored)
	for partition, offset := range t.counted[id] {
		merged[partition] = max(merged[partition], offset)
	}

	return merged
}

// forgetDeletedConsumers ends the alerts of the consumers that isDeleted selects, and drops their state in memory.
func (t *missedRecordsTracker) forgetDeletedConsumers(isDeleted func(consumerName) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for id := range t.counted {
		if isDeleted(nameOf(id)) {
			delete(t.counted, id)
			t.incidents.End(status.CodeRecordsMissed, id.Topic, id.Consumer)
		}
	}
}
