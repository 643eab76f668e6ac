package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// Per-consumer state is stored in topic settings, named with one of these prefixes and the consumer's name.
// Settings survive restarts and are shared by all Kafka gateways. There are two separate settings so that one
// server's update of the last-seen time cannot overwrite a scheduled flag that another server has just set.
const (
	scheduledPrefix = "scheduled/" // This setting exists while the consumer is marked as a scheduled job.
	workersPrefix   = "workers/"   // This setting holds when a worker was last seen, as a lastSeenRecord.
)

// maxWritesPerScan limits the number of consumers whose stored settings one scan updates. Later scans update
// the rest.
const maxWritesPerScan = 200

// legacyScheduledNames matches the consumers of `oncelog forward` and `oncelog copy`. Release 0.7 raised no
// alert when they had no worker, so consumers from that release with these names are treated as scheduled jobs.
var legacyScheduledNames = regexp.MustCompile(`^(forward-|copy-[0-9a-f]{16})`)

// A workerLastSeenSetting is the JSON value of the topic setting that stores when a consumer last had a worker.
type workerLastSeenSetting struct {
	// Until is when a worker was last seen. The stored value is updated once per [Config.StuckAfter].
	Until time.Time `json:"until,omitzero"`
	// CreditMs is present only in data written by release 0.7, where a negative value meant that the consumer
	// is a scheduled job.
	CreditMs *int64 `json:"creditMs,omitzero"`
}

// A consumerSettingsKey identifies a consumer in the settings cache. It includes the topic ID, because a Kafka cluster
// may still list the settings of a deleted topic with the same name.
type consumerSettingsKey struct {
	consumerName
	topicID string
}

// consumerSettings holds a consumer's stored scheduled flag, and the stored time at which it last had a worker.
type consumerSettings struct {
	markedScheduled, hasRecord bool // whether the settings scheduled/NAME and workers/NAME exist, respectively
	record                     workerLastSeenSetting
}

// hasCurrentFormat reports whether the consumer has a lastSeenRecord written by a release after 0.7, and
// therefore needs no migration.
func (e consumerSettings) hasCurrentFormat() bool { return e.hasRecord && e.record.CreditMs == nil }

// A consumerSettingsCache is this server's in-memory copy of each consumer's stored scheduled flag and worker last-seen
// time. It is safe for concurrent use.
type consumerSettingsCache struct {
	now func() time.Time

	mu      sync.Mutex
	version uint64
	changed <-chan struct{}
	entries map[consumerSettingsKey]consumerSettings
	// legacyScheduled holds the consumers that existed at startup and match legacyScheduledNames. Those that
	// date from release 0.7 are migrated to an explicit scheduled flag.
	legacyScheduled map[consumerSettingsKey]bool

	// writeMu serializes read-modify-write updates of the settings, so that a background scan cannot restore a
	// scheduled flag that a request has just cleared.
	writeMu sync.Mutex
}

// refresh loads the settings that have changed in the store since the last refresh.
func (c *consumerSettingsCache) refresh(ctx context.Context, st store.Engine) error {
	settings, ok := store.As[store.Settings](st)
	if !ok {
		return nil
	}
	c.mu.Lock()
	version, changed := c.version, c.changed
	c.mu.Unlock()
	select {
	case <-changed:
	default:
		if changed != nil {
			return nil
		}
	}
	// c.mu is not held during this call, because a Kafka cluster may be slow to respond.
	update, err := store.SettingsSince(store.Peek(ctx), settings, version)
	if err != nil {
		return err
	}
	if !c.applyUpdate(changed, &update) {
		return c.refresh(ctx, st)
	}
	return nil
}

// applyUpdate merges changed settings into the cache. after is the value that c.changed had before the update
// was fetched. If a concurrent refresh has replaced that value, the update may be stale, so applyUpdate
// discards it and returns false.
func (c *consumerSettingsCache) applyUpdate(changedBeforeFetch <-chan struct{}, update *store.SettingsUpdate) (applied bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed != changedBeforeFetch {
		return false
	}
	if c.version, c.changed = update.Version, update.Changed; update.Whole {
		c.entries = map[consumerSettingsKey]consumerSettings{}
	}
	for _, s := range update.Settings {
		kind, name, _ := strings.Cut(s.Name, "/")
		id := consumerSettingsKey{consumerName{s.Topic, name}, s.TopicID}
		e := c.entries[id]
		switch kind + "/" {
		case scheduledPrefix:
			e.markedScheduled = len(s.Value) > 0
		case workersPrefix:
			e.record, e.hasRecord = workerLastSeenSetting{}, len(s.Value) > 0
			_ = json.Unmarshal(s.Value, &e.record) // An unparsable value is treated as empty.
		default:
			continue
		}
		if c.entries[id] = e; !e.markedScheduled && !e.hasRecord {
			delete(c.entries, id)
			delete(c.legacyScheduled, id)
		}
	}
	return true
}

// get returns a consumer's cached settings, and whether the consumer is a scheduled job. That is the case if
// its scheduled flag is set, or if release 0.7 treated it as scheduled and it has not been migrated yet.
func (c *consumerSettingsCache) get(id consumerSettingsKey) (e consumerSettings, scheduled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.entries[id]
	if e.record.Until.Sub(c.now()) > status.ClockTolerance {
		// Ignore a last-seen time in the future, which a wrong clock wrote. Otherwise the workers would count
		// as present until that time.
		e.record.Until = time.Time{}
	}
	inherits := !e.hasCurrentFormat() && (c.legacyScheduled[id] || e.hasRecord && *e.record.CreditMs < 0)
	return e, e.markedScheduled || inherits
}

func (c *consumerSettingsCache) setLegacyScheduledJobFlag(id consumerSettingsKey, scheduled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.legacyScheduled == nil {
		c.legacyScheduled = map[consumerSettingsKey]bool{}
	}
	if c.legacyScheduled[id] = true; !scheduled {
		delete(c.legacyScheduled, id)
	}
}

// shouldSaveWorkerLastSeen reports whether a consumer's stored lastSeenRecord needs updating, given when this server
// first and last saw its workers. Workers that run for less than stuckAfter cause no write.
//
// A record from release 0.7 is always rewritten. A consumer that matches legacyScheduledNames always needs a
// record, or the next startup would mistake it for a scheduled consumer from release 0.7.
func (c *consumerSettingsCache) shouldSaveWorkerLastSeen(id consumerSettingsKey, first, last time.Time, stuckAfter time.Duration) bool {
	e, _ := c.get(id)
	return last.Sub(latestTime(first, e.record.Until)) >= stuckAfter || !e.hasCurrentFormat() && (e.hasRecord || legacyScheduledNames.MatchString(id.name))
}

// saveWorkerLastSeen stores the time at which a consumer last had a worker. If release 0.7 treated the consumer as
// scheduled, writeLastSeen first migrates it by storing the scheduled flag.
func (c *consumerSettingsCache) saveWorkerLastSeen(ctx context.Context, st store.Engine, id consumerSettingsKey, seen time.Time) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.refresh(ctx, st); err != nil {
		return err
	}
	e, scheduled := c.get(id)
	if scheduled && !e.markedScheduled {
		if err := putConsumerSetting(ctx, st, id, scheduledPrefix, true); err != nil {
			return err
		}
	}
	return putConsumerSetting(ctx, st, id, workersPrefix, workerLastSeenSetting{Until: latestTime(seen, e.record.Until)})
}

// setScheduledJobFlag stores or deletes the flag that marks a consumer as a scheduled job.
func (c *consumerSettingsCache) setScheduledJobFlag(ctx context.Context, st store.Engine, id consumerSettingsKey, scheduled bool) error {
	if scheduled {
		return putConsumerSetting(ctx, st, id, scheduledPrefix, true)
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.refresh(ctx, st); err != nil {
		return err
	}
	// Store a record in the current format first, or the migration from release 0.7 could set the scheduled
	// flag again.
	if e, _ := c.get(id); !e.hasCurrentFormat() {
		if err := putConsumerSetting(ctx, st, id, workersPrefix, workerLastSeenSetting{Until: e.record.Until}); err != nil {
			return err
		}
	}
	return putConsumerSetting(ctx, st, id, scheduledPrefix, nil)
}

// remove deletes the settings of a consumer that no longer exists.
func (c *consumerSettingsCache) remove(ctx context.Context, st store.Engine, id consumerSettingsKey) (err error) {
	c.setLegacyScheduledJobFlag(id, false)
	e, _ := c.get(id)
	if e.markedScheduled {
		err = putConsumerSetting(ctx, st, id, scheduledPrefix, nil)
	}
	if e.hasRecord {
		err = errors.Join(err, putConsumerSetting(ctx, st, id, workersPrefix, nil))
	}
	return err
}

// keysOfDeletedConsumers returns up to maxWritesPerScan keys of stored settings whose consumers the scan did not find.
func (c *consumerSettingsCache) keysOfDeletedConsumers(sc *scan) (ids []consumerSettingsKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.entries {
		if !sc.found[id.consumerName] && len(ids) < maxWritesPerScan {
			ids = append(ids, id)
		}
	}
	return ids
}

// putConsumerSetting stores value as JSON in one of the consumer's topic settings. A nil value deletes the setting.
func putConsumerSetting(ctx context.Context, st store.Engine, id consumerSettingsKey, prefix string, value any) (err error) {
	settings, ok := store.As[store.Settings](st)
	if !ok {
		return store.Errorf(store.CodeUnsupported, "the storage engine of this server cannot store settings")
	}
	s := store.Setting{Topic: id.topic, TopicID: id.topicID, Name: prefix + id.name}
	if value != nil {
		if s.Value, err = json.Marshal(value); err != nil {
			return err
		}
	}
	return settings.PutSetting(ctx, s)
}
