package webhook

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

// settingsCache holds the parsed form of the settings that configure webhooks. Sources, pushes and pauses are not kept in
// a [settings.Table], because loading them decrypts secrets, ends incidents and marks workers for reconciliation.
// They are keyed by topic ID instead of name, because on Kafka the settings of a deleted topic may still be
// listed.
type settingsCache struct {
	letterStates *settings.Table[*letters.States]
	resent       *settings.Table[resentOffsetsByPartition]

	mu      sync.RWMutex // guards the fields below
	sources webhookSourceSet
	pushes  map[consumerID]*pushSetting
	pauses  map[consumerID]pauseState

	undecryptable   map[settingID]store.Setting // webhook sources and push subscriptions whose secrets the server's key cannot decrypt
	keyHasDecrypted bool                        // whether the server's key has decrypted at least one setting

	reserved    map[consumerID]bool // push subscriptions that are being created, and already count towards MaxPushes
	dirtyPushes map[consumerID]bool // push subscriptions whose settings have changed since their workers were last reconciled
	updated     chan struct{}       // wakes watchSettings after any goroutine has refreshed the cache
}

type (
	settingID  struct{ topicID, name string }
	consumerID struct{ topicID, consumer string }
)

func newSettingID(s *store.Setting) settingID { return settingID{s.TopicID, s.Name} }

func newSettingsCache(stored *settings.Cache) *settingsCache {
	return &settingsCache{
		letterStates:  settings.NewTable(stored, deadLetterStatesPrefix, letters.ParseStates),
		resent:        settings.NewTable(stored, resentPrefix, parseResentOffsets),
		undecryptable: map[settingID]store.Setting{},
		sources:       webhookSourceSet{byTopicID: map[string]*Source{}},
		pushes:        map[consumerID]*pushSetting{},
		pauses:        map[consumerID]pauseState{},
		reserved:      map[consumerID]bool{},
		dirtyPushes:   map[consumerID]bool{},
		updated:       make(chan struct{}, 1),
	}
}

// currentSettings refreshes the settings cache if it is stale, and returns it. The result includes every change
// that this server has acknowledged.
//
// It may also include changes that are not replicated to a bucket yet. That is safe because a worker must lease
// a partition or commit an offset to act on a setting, and those writes do wait for replication.
func (s *Service) currentSettings(ctx context.Context) (*settingsCache, error) {
	if err := s.settings.Refresh(ctx); err != nil {
		return nil, err
	}
	return s.cache, nil
}

// applyChanges loads the settings that one refresh has found changed, and wakes watchSettings. It holds c.mu for
// all of them, so that a push subscription and its pause appear together.
func (c *settingsCache) applyChanges(s *Service, changes []store.Setting) {
	c.mu.Lock()
	defer c.mu.Unlock()

	decrypted := c.keyHasDecrypted
	for _, setting := range changes {
		c.applySetting(s, setting)
	}

	// The secret key has just decrypted a setting for the first time, so retry the settings that failed
	// earlier. They may have failed only because the key file was missing at startup, and has been loaded
	// since.
	if c.keyHasDecrypted && !decrypted {
		for _, setting := range maps.Clone(c.undecryptable) {
			c.applySetting(s, setting)
		}
	}

	select {
	case c.updated <- struct{}{}:
	default:
	}
}

// applySetting parses one changed setting into the cache. An empty value means that the setting was deleted.
// The caller must hold c.mu.
func (c *settingsCache) applySetting(s *Service, setting store.Setting) {
	exists := len(setting.Value) > 0
	kind, consumer, _ := strings.Cut(setting.Name, "/")
	id := consumerID{setting.TopicID, consumer}

	switch {
	case setting.Name == sourceSettingName:
		var src *Source
		if exists {
			src = s.loadSourceSetting(&setting, c.sources.byTopicID[setting.TopicID])
		}
		c.sources.put(setting.TopicID, src)
		c.recordDecryptResult(&setting, exists && !src.isUndecryptable())
		s.resolveWebhookIncidents(setting.Topic, exists)
	case kind+"/" == pushPrefix:
		var p *pushSetting
		if exists {
			p = s.loadPushSetting(&setting)
		} else {
			s.incidents.End(status.CodePushTrimmed, setting.Topic, consumer)
		}
		putOrDelete(c.pushes, id, p, exists)
		c.recordDecryptResult(&setting, exists && p.target != nil)
		delete(c.reserved, id)
		c.dirtyPushes[id] = true
	case kind+"/" == pausePrefix:
		var p pauseState
		if json.Unmarshal(setting.Value, &p) != nil {
			p.Paused = true
		}
		putOrDelete(c.pauses, id, p, exists)
		c.dirtyPushes[id] = true
	}
}

func (c *settingsCache) recordDecryptResult(setting *store.Setting, decrypted bool) {
	putOrDelete(c.undecryptable, newSettingID(setting), *setting, len(setting.Value) > 0 && !decrypted)
	c.keyHasDecrypted = c.keyHasDecrypted || decrypted
}

func putOrDelete[K comparable, V any](m map[K]V, key K, value V, put bool) {
	if put {
		m[key] = value
	} else {
		delete(m, key)
	}
}

// getSource returns a topic's inbound webhook configuration, or nil if it has none.
func (c *settingsCache) getSource(topicID string) *Source {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.sources.byTopicID[topicID]
}

// getPush returns the configuration of a consumer's push subscription, or nil if it has none.
func (c *settingsCache) getPush(id consumerID) *pushSetting {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.pushes[id]
}

func (c *settingsCache) getPauseState(id consumerID) pauseState {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.pauses[id]
}

func (c *settingsCache) hasPushes() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.pushes) > 0
}

func (c *settingsCache) undecryptableSettings() []store.Setting {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Values(c.undecryptable))
}

// reservePushQuota counts a push subscription that is about to be created towards MaxPushes, so that concurrent
// creations cannot exceed the limit. It returns false if the limit is reached. Call releasePushQuota once the
// push is in the cache or its creation has failed.
func (c *settingsCache) reservePushQuota(id consumerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	room := len(c.pushes)+len(c.reserved) < MaxPushes
	putOrDelete(c.reserved, id, true, room)
	return room
}

func (c *settingsCache) releasePushQuota(id consumerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.reserved, id)
}

// takePushesToReconcile returns and clears the set of push subscriptions whose workers need to be reconciled
// with their settings.
func (c *settingsCache) takePushesToReconcile() map[consumerID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := c.dirtyPushes
	c.dirtyPushes = map[consumerID]bool{}
	return ids
}

func (c *settingsCache) queuePushForReconcile(id consumerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirtyPushes[id] = true
}

// mayHavePushWorkers reports whether any push subscription exists, or a deleted push may still have a worker
// that must be stopped.
func (c *settingsCache) mayHavePushWorkers() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.pushes)+len(c.dirtyPushes) > 0
}

// webhookSourceSet holds the inbound webhook configurations of all topics. It caches the source whose topic name sorts
// first, because that topic stores the server's heartbeat.
type webhookSourceSet struct {
	byTopicID map[string]*Source
	first     *Source // the webhook source whose topic name sorts first; nil if it must be recomputed
}

// put sets the webhook source of a topic, or deletes it if src is nil.
func (set *webhookSourceSet) put(topicID string, src *Source) {
	old := set.byTopicID[topicID]
	if first := set.first; first != nil {
		sortsEarlier := src != nil && src.stored.Topic < first.stored.Topic
		if first == old || sortsEarlier {
			set.first = src
		}
	}
	putOrDelete(set.byTopicID, topicID, src, src != nil)
}

// firstSourceByTopicName returns the webhook source whose topic name sorts first, or nil if there are no
// sources. The server's heartbeat is stored in that topic's settings.
func (c *settingsCache) firstSourceByTopicName() *Source {
	c.mu.Lock()
	defer c.mu.Unlock()

	set := &c.sources
	if set.first == nil {
		for _, src := range set.byTopicID {
			if set.first == nil || src.stored.Topic < set.first.stored.Topic {
				set.first = src
			}
		}
	}
	return set.first
}

// allSources returns the webhook sources, in any order.
func (c *settingsCache) allSources() []*Source {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Values(c.sources.byTopicID))
}
