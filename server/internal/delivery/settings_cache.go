package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// Three values are stored for each consumer. Each is a topic setting, named with one of these prefixes and the
// consumer's name, so it survives restarts and is shared by all servers of a Kafka cluster. The values are stored
// separately so that servers that update them concurrently cannot overwrite each other.
const (
	scheduledPrefix = "scheduled/" // This setting exists while the consumer is marked as a scheduled job.
	workersPrefix   = "workers/"   // This setting holds when a worker was last seen.
	missedPrefix    = "missed/"    // This setting holds how far missed records have been counted.
)

// maxWritesPerScan limits the number of consumers whose stored settings one scan updates. Later scans update
// the rest.
const maxWritesPerScan = 200

// A workerLastSeenSetting is the JSON value of the topic setting that stores when a consumer last had a worker.
type workerLastSeenSetting struct {
	// Until is when a worker was last seen. To limit writes, it is updated only once in each
	// [Config.StuckAfter] interval.
	Until time.Time `json:"until,omitzero"`
}

// parseWorkerLastSeen decodes a stored last-seen setting. An invalid value is treated as empty.
func parseWorkerLastSeen(value []byte) (s workerLastSeenSetting) {
	_ = json.Unmarshal(value, &s)
	return s
}

// scheduledMark is the value of the setting that marks a consumer as a scheduled job.
const scheduledMark = "true"

// A consumerSettingsCache is this server's in-memory copy of each consumer's stored settings. It is safe for
// concurrent use.
type consumerSettingsCache struct {
	now       func() time.Time
	stored    *settings.Cache
	scheduled *settings.Table[struct{}]
	lastSeen  *settings.Table[workerLastSeenSetting]
	counted   *settings.Table[countedOffsets]
}

// newConsumerSettingsCache returns an empty cache. engine returns the storage engine, or nil while that is not
// open.
func newConsumerSettingsCache(engine func() store.Engine, now func() time.Time) *consumerSettingsCache {
	c := &consumerSettingsCache{now: now, stored: settings.New(engine, func([]store.Setting) {})}
	c.scheduled = settings.NewTable(c.stored, scheduledPrefix, func([]byte) struct{} { return struct{}{} })
	c.lastSeen = settings.NewTable(c.stored, workersPrefix, parseWorkerLastSeen)
	c.counted = settings.NewTable(c.stored, missedPrefix, parseCountedOffsets)
	return c
}

// refresh loads the settings that have changed in the store since the last refresh.
func (c *consumerSettingsCache) refresh(ctx context.Context) error { return c.stored.Refresh(ctx) }

// isScheduled reports whether a consumer is marked as a scheduled job, such as a nightly batch run.
func (c *consumerSettingsCache) isScheduled(id settings.Key) bool {
	_, isMarked := c.scheduled.Get(id.TopicID, id.Consumer)
	return isMarked
}

// setScheduled stores or deletes the setting that marks a consumer as a scheduled job.
func (c *consumerSettingsCache) setScheduled(ctx context.Context, id settings.Key, scheduled bool) error {
	if scheduled {
		return c.scheduled.Put(ctx, id, []byte(scheduledMark))
	}
	return c.scheduled.Put(ctx, id, nil)
}

// workerLastSeen returns the stored time at which a consumer last had a worker, or zero if there is none.
func (c *consumerSettingsCache) workerLastSeen(id settings.Key) time.Time {
	lastSeen, _ := c.lastSeen.Get(id.TopicID, id.Consumer)
	if lastSeen.Until.Sub(c.now()) > status.ClockTolerance {
		// Ignore a time in the future, which a wrong clock wrote. Otherwise the workers would count as present
		// until that time.
		return time.Time{}
	}
	return lastSeen.Until
}

// saveWorkerLastSeen stores the time at which a consumer last had a worker, unless a later one is stored.
func (c *consumerSettingsCache) saveWorkerLastSeen(ctx context.Context, id settings.Key, seen time.Time) error {
	return c.lastSeen.Update(ctx, id, func(workerLastSeenSetting) ([]byte, error) {
		return json.Marshal(workerLastSeenSetting{Until: latestTime(seen, c.workerLastSeen(id))})
	})
}

// remove deletes the settings of a consumer that no longer exists.
func (c *consumerSettingsCache) remove(ctx context.Context, id settings.Key) error {
	return errors.Join(c.scheduled.Delete(ctx, id), c.lastSeen.Delete(ctx, id), c.counted.Delete(ctx, id))
}

// keysOfDeletedConsumers returns up to maxWritesPerScan consumers that still have stored settings, although the
// scan did not find them.
func (c *consumerSettingsCache) keysOfDeletedConsumers(sc *scan) (ids []settings.Key) {
	all := c.scheduled.All()
	for id := range c.lastSeen.All() {
		all[id] = struct{}{}
	}
	for id := range c.counted.All() {
		all[id] = struct{}{}
	}

	for id := range all {
		if !sc.found[nameOf(id)] && len(ids) < maxWritesPerScan {
			ids = append(ids, id)
		}
	}
	return ids
}
