package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync"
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

// parseWorkerLastSeen decodes a stored last-seen setting. An invalid value is treated as empty.
func parseWorkerLastSeen(value []byte) (s workerLastSeenSetting) {
	_ = json.Unmarshal(value, &s)
	return s
}

// scheduledMark is the value of the setting that marks a consumer as a scheduled job.
const scheduledMark = "true"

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

// A consumerSettingsCache is this server's in-memory copy of each consumer's stored settings. It is safe for
// concurrent use.
type consumerSettingsCache struct {
	now       func() time.Time
	stored    *settings.Cache
	scheduled *settings.Table[struct{}]
	lastSeen  *settings.Table[workerLastSeenSetting]
	counted   *settings.Table[countedOffsets]

	mu sync.Mutex
	// legacyScheduled holds the consumers that existed at startup and have a name such as "forward-x". Release
	// 0.7 recognised scheduled jobs by such names, so these consumers may need their scheduled flag set.
	legacyScheduled map[settings.Key]bool
}

// newConsumerSettingsCache returns an empty cache. engine returns the storage engine, or nil while that is not
// open.
func newConsumerSettingsCache(engine func() store.Engine, now func() time.Time) *consumerSettingsCache {
	c := &consumerSettingsCache{now: now, legacyScheduled: map[settings.Key]bool{}}
	c.stored = settings.New(engine, c.dropLegacyFlagsOfDeletedConsumers)
	c.scheduled = settings.NewTable(c.stored, scheduledPrefix, func([]byte) struct{} { return struct{}{} })
	c.lastSeen = settings.NewTable(c.stored, workersPrefix, parseWorkerLastSeen)
	c.counted = settings.NewTable(c.stored, missedPrefix, parseCountedOffsets)
	return c
}

// refresh loads the settings that have changed in the store since the last refresh.
func (c *consumerSettingsCache) refresh(ctx context.Context) error { return c.stored.Refresh(ctx) }

// dropLegacyFlagsOfDeletedConsumers clears the legacy flag of each consumer whose last setting has been deleted,
// perhaps through another gateway. Otherwise a new consumer with the same name would inherit the flag.
func (c *consumerSettingsCache) dropLegacyFlagsOfDeletedConsumers(changes []store.Setting) {
	for _, s := range changes {
		if kind, name, _ := strings.Cut(s.Name, "/"); kind+"/" == scheduledPrefix || kind+"/" == workersPrefix {
			id := settings.Key{Topic: s.Topic, TopicID: s.TopicID, Consumer: name}
			if e, _ := c.get(id); !e.markedScheduled && !e.hasLastSeen {
				c.setLegacyScheduledJobFlag(id, false)
			}
		}
	}
}

// get returns a consumer's cached settings, and whether the consumer is a scheduled job. That is the case if
// its scheduled flag is set, or if release 0.7 treated it as scheduled and it has not been migrated yet.
func (c *consumerSettingsCache) get(id settings.Key) (e consumerSettings, scheduled bool) {
	// Read the settings in the opposite order to that in which a migration writes them. Otherwise this code could
	// see the new format without the flag that was stored just before it.
	e.lastSeen, e.hasLastSeen = c.lastSeen.Get(id.TopicID, id.Consumer)
	_, e.markedScheduled = c.scheduled.Get(id.TopicID, id.Consumer)
	if e.lastSeen.Until.Sub(c.now()) > status.ClockTolerance {
		// Ignore a last-seen time in the future, which a wrong clock wrote. Otherwise the workers would count
		// as present until that time.
		e.lastSeen.Until = time.Time{}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	inherits := !e.hasCurrentFormat() && (c.legacyScheduled[id] || e.hasLastSeen && *e.lastSeen.CreditMs < 0)
	return e, e.markedScheduled || inherits
}

func (c *consumerSettingsCache) setLegacyScheduledJobFlag(id settings.Key, scheduled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if scheduled {
		c.legacyScheduled[id] = true
	} else {
		delete(c.legacyScheduled, id)
	}
}

// shouldSaveWorkerLastSeen reports whether it is time to store when a consumer last had a worker. To limit
// writes, that normally happens at most once per stuckAfter.
//
// A consumer that looks as if release 0.7 created it is saved at once. The write marks it as up to date, so
// that the next startup does not migrate it.
func (c *consumerSettingsCache) shouldSaveWorkerLastSeen(
	id settings.Key, first, last time.Time, stuckAfter time.Duration,
) bool {
	e, _ := c.get(id)
	if last.Sub(latestTime(first, e.lastSeen.Until)) >= stuckAfter {
		return true
	}
	return !e.hasCurrentFormat() && (e.hasLastSeen || legacyScheduledNames.MatchString(id.Consumer))
}

// saveWorkerLastSeen stores the time at which a consumer last had a worker. Release 0.7 used the same setting
// to mark scheduled jobs, so that mark is first copied to its own setting.
func (c *consumerSettingsCache) saveWorkerLastSeen(ctx context.Context, id settings.Key, seen time.Time) error {
	return c.lastSeen.Update(ctx, id, func(workerLastSeenSetting) ([]byte, error) {
		e, scheduled := c.get(id)
		if scheduled && !e.markedScheduled {
			if err := c.scheduled.Put(ctx, id, []byte(scheduledMark)); err != nil {
				return nil, err
			}
		}
		return json.Marshal(workerLastSeenSetting{Until: latestTime(seen, e.lastSeen.Until)})
	})
}

// setScheduledJobFlag stores or deletes the flag that marks a consumer as a scheduled job.
func (c *consumerSettingsCache) setScheduledJobFlag(ctx context.Context, id settings.Key, scheduled bool) error {
	if scheduled {
		return c.scheduled.Put(ctx, id, []byte(scheduledMark))
	}

	// Rewrite the last-seen time in the current format before clearing the scheduled-job flag. Otherwise the
	// consumer would still appear to date from release 0.7, and a scan could set the flag again. A scan that is
	// doing so right now holds the setting's lock, so this update waits for it.
	err := c.lastSeen.Update(ctx, id, func(workerLastSeenSetting) ([]byte, error) {
		if e, _ := c.get(id); !e.hasCurrentFormat() {
			return json.Marshal(workerLastSeenSetting{Until: e.lastSeen.Until})
		}
		return nil, nil
	})
	if err != nil {
		return err
	}

	return c.scheduled.Put(ctx, id, nil)
}

// remove deletes the settings of a consumer that no longer exists.
func (c *consumerSettingsCache) remove(ctx context.Context, id settings.Key) error {
	c.setLegacyScheduledJobFlag(id, false)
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
