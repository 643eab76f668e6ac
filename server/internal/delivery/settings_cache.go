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

// These begin the names of a topic's settings, and a consumer's name follows. Settings outlast a restart, and all
// gateways share them. The two are apart so that a server that notes a worker cannot undo a mark made at another.
const (
	scheduledPrefix = "scheduled/" // it exists while the consumer is marked as scheduled
	workersPrefix   = "workers/"   // a workerRecord
)

// maxWritesPerScan limits the consumers whose settings one look changes. The others follow with the next looks.
const maxWritesPerScan = 200

// legacyScheduledNames are those for which release 0.7 expected no worker: the consumers of oncelog forward and oncelog copy.
var legacyScheduledNames = regexp.MustCompile(`^(forward-|copy-[0-9a-f]{16})`)

// lastSeenRecord is what is stored of a consumer's workers, as JSON.
type lastSeenRecord struct {
	// Until is when one was last seen. It is renewed once in a period.
	Until time.Time `json:"until,omitzero"`
	// CreditMs is only in the records of release 0.7, which took a consumer for scheduled if it was negative.
	CreditMs *int64 `json:"creditMs,omitzero"`
}

// settingsKey knows the topic by its id, because a cluster may still list the settings of a deleted topic.
type settingsKey struct {
	consumerName
	topicID string
}

// consumerSettings is what the settings say of a consumer.
type consumerSettings struct {
	markedScheduled, hasRecord bool // which of the two settings exist
	record                     lastSeenRecord
}

// hasCurrentFormat reports whether the record is newer than release 0.7, so that the consumer has nothing to inherit from that.
func (e consumerSettings) hasCurrentFormat() bool { return e.hasRecord && e.record.CreditMs == nil }

// settingsCache is this server's copy of those settings. It is safe for concurrent use.
type settingsCache struct {
	now func() time.Time

	mu      sync.Mutex
	version uint64
	changed <-chan struct{}
	entries map[settingsKey]consumerSettings
	// legacyScheduled have one of the exemptNames, and existed when this server started.
	legacyScheduled map[settingsKey]bool

	// writeMu keeps a look from bringing back a mark that a request has just removed.
	writeMu sync.Mutex
}

// refresh takes in the settings that have changed.
func (c *settingsCache) refresh(ctx context.Context, st store.Engine) error {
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
	update, err := store.SettingsSince(store.Peek(ctx), settings, version) // without the lock, because a cluster may not answer
	if err != nil {
		return err
	}
	if !c.applyUpdate(changed, &update) {
		return c.refresh(ctx, st)
	}
	return nil
}

// applyUpdate takes in an update, unless another has come in since the one with the channel after.
func (c *settingsCache) applyUpdate(after <-chan struct{}, update *store.SettingsUpdate) (applied bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed != after {
		return false
	}
	if c.version, c.changed = update.Version, update.Changed; update.Whole {
		c.entries = map[settingsKey]consumerSettings{}
	}
	for _, s := range update.Settings {
		kind, name, _ := strings.Cut(s.Name, "/")
		id := settingsKey{consumerName{s.Topic, name}, s.TopicID}
		e := c.entries[id]
		switch kind + "/" {
		case scheduledPrefix:
			e.markedScheduled = len(s.Value) > 0
		case workersPrefix:
			e.record, e.hasRecord = lastSeenRecord{}, len(s.Value) > 0
			_ = json.Unmarshal(s.Value, &e.record) // what cannot be read says nothing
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

// get returns what is stored of a consumer, and whether it is scheduled: by its mark, or because release 0.7 took it
// for that and the mark has not been stored yet.
func (c *settingsCache) get(id settingsKey) (e consumerSettings, scheduled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.entries[id]
	if e.record.Until.Sub(c.now()) > status.ClockTolerance {
		e.record.Until = time.Time{} // a wrong clock wrote it, and the workers would count as present until then
	}
	inherits := !e.hasCurrentFormat() && (c.legacyScheduled[id] || e.hasRecord && *e.record.CreditMs < 0)
	return e, e.markedScheduled || inherits
}

func (c *settingsCache) setLegacyScheduled(id settingsKey, is bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.legacyScheduled == nil {
		c.legacyScheduled = map[settingsKey]bool{}
	}
	if c.legacyScheduled[id] = true; !is {
		delete(c.legacyScheduled, id)
	}
}

// shouldWriteLastSeen reports whether a consumer's record should be written, for workers that were first and last seen at these times.
// A short run leaves none. But a consumer with one of the exemptNames always needs one, or the next start would take
// it for an elder.
func (c *settingsCache) shouldWriteLastSeen(id settingsKey, first, last time.Time, stuckAfter time.Duration) bool {
	e, _ := c.get(id)
	return last.Sub(latest(first, e.record.Until)) >= stuckAfter || !e.hasCurrentFormat() && (e.hasRecord || legacyScheduledNames.MatchString(id.name))
}

// writeLastSeen stores a consumer's record, with a worker seen at a time. It first stores the mark that the consumer inherits.
func (c *settingsCache) writeLastSeen(ctx context.Context, st store.Engine, id settingsKey, seen time.Time) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.refresh(ctx, st); err != nil {
		return err
	}
	e, scheduled := c.get(id)
	if scheduled && !e.markedScheduled {
		if err := putSetting(ctx, st, id, scheduledPrefix, true); err != nil {
			return err
		}
	}
	return putSetting(ctx, st, id, workersPrefix, lastSeenRecord{Until: latest(seen, e.record.Until)})
}

// setScheduled sets or removes the mark.
func (c *settingsCache) setScheduled(ctx context.Context, st store.Engine, id settingsKey, scheduled bool) error {
	if scheduled {
		return putSetting(ctx, st, id, scheduledPrefix, true)
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := c.refresh(ctx, st); err != nil {
		return err
	}
	if e, _ := c.get(id); !e.hasCurrentFormat() { // otherwise it might inherit the mark again
		if err := putSetting(ctx, st, id, workersPrefix, lastSeenRecord{Until: e.record.Until}); err != nil {
			return err
		}
	}
	return putSetting(ctx, st, id, scheduledPrefix, nil)
}

// remove deletes the settings of a consumer that no longer exists.
func (c *settingsCache) remove(ctx context.Context, st store.Engine, id settingsKey) (err error) {
	c.setLegacyScheduled(id, false)
	e, _ := c.get(id)
	if e.markedScheduled {
		err = putSetting(ctx, st, id, scheduledPrefix, nil)
	}
	if e.hasRecord {
		err = errors.Join(err, putSetting(ctx, st, id, workersPrefix, nil))
	}
	return err
}

// orphanedKeys returns some of the entries whose consumers a look has not found.
func (c *settingsCache) orphanedKeys(sc *scan) (ids []settingsKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.entries {
		if !sc.found[id.consumerName] && len(ids) < maxWritesPerScan {
			ids = append(ids, id)
		}
	}
	return ids
}

// putSetting stores a value as JSON, or deletes the setting for nil.
func putSetting(ctx context.Context, st store.Engine, id settingsKey, prefix string, value any) (err error) {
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
