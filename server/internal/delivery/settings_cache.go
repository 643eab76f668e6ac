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

// Two values are stored for each consumer: whether it is a scheduled job, and when it last had a worker. Each
// is a topic setting, named with one of these prefixes and the consumer's name, so it survives restarts and is
// shared by all servers of a Kafka cluster. The values are stored separately so that servers that update them
// concurrently cannot overwrite each other.
const (
	scheduledPrefix = "scheduled/" // This setting exists while the consumer is marked as a scheduled job.
	workersPrefix   = "workers/"   // This setting holds when a worker was last seen.
)

// maxWritesPerScan limits the number of consumers whose stored settings one scan updates. Later scans update
// the rest.
const maxWritesPerScan = 200

// legacyScheduledNames matches the consumer names that `oncelog forward` and `oncelog copy` use. Release 0.7
// raised no alert when such a consumer had no worker. To preserve that after an upgrade, existing consumers
// with these names are marked as scheduled jobs.
var legacyScheduledNames = regexp.MustCompile(`^(forward-|copy-[0-9a-f]{16})`)

// A workerLastSeenSetting is the JSON value of the topic setting that stores when a consumer last had a worker.
type workerLastSeenSetting struct {
	// Until is when a worker was last seen. To limit writes, it is updated only once in each
	// [Config.StuckAfter] interval.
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

// consumerSettings holds what is stored about a consumer: whether it is a scheduled job, such as a nightly
// batch run, and when it last had a worker.
type consumerSettings struct {
	markedScheduled bool // the consumer is marked as a scheduled job
	hasLastSeen     bool // the store has a setting for when a worker was last seen
	lastSeen        workerLastSeenSetting
}

// hasCurrentFormat reports whether the consumer's settings were written by a release after 0.7, and so need no
// migration.
func (e consumerSettings) hasCurrentFormat() bool { return e.hasLastSeen && e.lastSeen.CreditMs == nil }

// A consumerSettingsCache is this server's in-memory copy of each consumer's stored settings: whether it is a
// scheduled job, and when it last had a worker. It is safe for concurrent use.
type consumerSettingsCache struct {
	now func() time.Time

	mu      sync.Mutex
	version uint64
	changed <-chan struct{}
	entries map[consumerSettingsKey]consumerSettings
	// legacyScheduled holds the consumers that existed at startup and have a name such as "forward-x". Release
	// 0.7 recognised scheduled jobs by such names, so these consumers may need their scheduled flag set.
	legacyScheduled map[consumerSettingsKey]bool

	// writeMu serializes read-modify-write updates of the settings. Otherwise a background scan could mark a
	// consumer as a scheduled job again just after a request has unmarked it.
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

// applyUpdate merges fetched settings into the cache. If another refresh finished during the fetch, the update
// may be stale, so applyUpdate discards it and returns false. It detects that by comparing c.changed with
// changedBeforeFetch.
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
			e.lastSeen, e.hasLastSeen = workerLastSeenSetting{}, len(s.Value) > 0
			_ = json.Unmarshal(s.Value, &e.lastSeen) // An unparsable value is treated as empty.
		default:
			continue
		}
		if c.entries[id] = e; !e.markedScheduled && !e.hasLastSeen {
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
	if e.lastSeen.Until.Sub(c.now()) > status.ClockTolerance {
		// Ignore a last-seen time in the future, which a wrong clock wrote. Otherwise the workers would count
		// as present until that time.
		e.lastSeen.Until = time.Time{}
	}
	inherits := !e.hasCurrentFormat() && (c.legacyScheduled[id] || e.hasLastSeen && *e.lastSeen.CreditMs < 0)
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

// shouldSaveWorkerLastSeen reports whether it is time to store when a consumer last had a worker. To limit
// writes, that normally happens at most once per stuckAfter.
//
// A consumer that looks as if release 0.7 created it is saved at once. The write marks it as up to date, so
// that the next startup does not migrate it.
func (c *consumerSettingsCache) shouldSaveWorkerLastSeen(id consumerSettingsKey, first, last time.Time, stuckAfter time.Duration) bool {
	e, _ := c.get(id)
	return last.Sub(latestTime(first, e.lastSeen.Until)) >= stuckAfter || !e.hasCurrentFormat() && (e.hasLastSeen || legacyScheduledNames.MatchString(id.name))
}

// saveWorkerLastSeen stores the time at which a consumer last had a worker. Release 0.7 used the same setting
// to mark scheduled jobs, so that mark is first copied to its own setting.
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
	return putConsumerSetting(ctx, st, id, workersPrefix, workerLastSeenSetting{Until: latestTime(seen, e.lastSeen.Until)})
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
	// Rewrite the last-seen time in the current format before clearing the scheduled-job flag. Otherwise the
	// consumer would still appear to date from release 0.7, and the migration could set the flag again.
	if e, _ := c.get(id); !e.hasCurrentFormat() {
		if err := putConsumerSetting(ctx, st, id, workersPrefix, workerLastSeenSetting{Until: e.lastSeen.Until}); err != nil {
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
	if e.hasLastSeen {
		err = errors.Join(err, putConsumerSetting(ctx, st, id, workersPrefix, nil))
	}
	return err
}

// keysOfDeletedConsumers returns up to maxWritesPerScan consumers that still have stored settings, although the
// scan did not find them.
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
