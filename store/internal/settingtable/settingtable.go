// Package settingtable keeps a storage engine's topic settings in memory, and gives readers a feed of the
// changes. Start reading at [Table].
package settingtable

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/oncelog/oncelog/store"
)

// minHistory is the minimum number of recent changes that a Table keeps for incremental readers.
const minHistory = 1024

// Table holds the settings of all topics. The cost of a change does not depend on the number of settings. The
// zero value is an empty table, and is safe for concurrent use.
type Table struct {
	mu         sync.Mutex
	topics     map[string]map[string]store.Setting // keyed by topic ID, then by setting name
	count      int
	cachedList []store.Setting // all settings; built on demand, and reset to nil by every change

	// history is the change log for incremental readers: the most recently changed settings, oldest first and
	// without their values. It keeps about as many changes as the table has settings, or more. A reader that is
	// further behind reloads the whole table instead.
	history []store.Setting
	version uint64 // incremented by every change

	changed chan struct{} // closed on the next change; nil until a reader asks for it
	closed  bool
}

// Put atomically inserts or replaces settings. A setting with an empty value is deleted. The table retains the
// value slices without copying them.
func (t *Table) Put(settings ...store.Setting) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range settings {
		t.put(s)
	}
}

// Replace atomically replaces the table's entire contents with the given settings.
func (t *Table) Replace(settings ...store.Setting) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.topics {
		t.deleteTopic(id)
	}
	for _, s := range settings {
		t.put(s)
	}
}

// DeleteTopic deletes all settings of the topic with the given ID.
func (t *Table) DeleteTopic(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleteTopic(id)
}

func (t *Table) deleteTopic(id string) {
	for _, s := range t.topics[id] {
		s.Value = nil
		t.put(s)
	}
}

func (t *Table) put(s store.Setting) {
	t.lazyInit()
	ofTopic := t.topics[s.TopicID]
	if ofTopic == nil {
		ofTopic = map[string]store.Setting{}
		t.topics[s.TopicID] = ofTopic
	}

	// Keep the topic name that is already stored if s has none. When the Kafka engine reports a deleted
	// setting, it knows only the topic's ID.
	s.Topic = cmp.Or(s.Topic, ofTopic[s.Name].Topic)

	t.count -= len(ofTopic)
	if len(s.Value) > 0 {
		ofTopic[s.Name] = s
	} else {
		delete(ofTopic, s.Name)
	}
	if len(ofTopic) == 0 {
		delete(t.topics, s.TopicID)
	}
	t.count += len(ofTopic)

	s.Value = nil
	t.history = append(t.history, s)
	t.cachedList = nil
	t.version++
	if keep := max(t.count, minHistory); len(t.history) > 2*keep {
		t.history = slices.Clone(t.history[len(t.history)-keep:])
	}

	if t.changed != nil && !t.closed {
		close(t.changed)
		t.changed = nil
	}
}

// lazyInit initialises the table on first use. Versions start at a random number, so that neither 0 nor a
// version from another table is mistaken for a version of this one. The caller must hold t.mu.
func (t *Table) lazyInit() {
	if t.topics == nil {
		t.topics = map[string]map[string]store.Setting{}
		t.version = 1<<62 + rand.Uint64N(1<<62)
	}
}

// OfTopic returns the settings of the topic with the given ID.
func (t *Table) OfTopic(id string) []store.Setting {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.topics[id]))
}

// All returns every setting, and a channel that is closed on the next change. Engines use it to implement
// [store.Settings].
func (t *Table) All() (all []store.Setting, changed <-chan struct{}) {
	u := t.changesSince(0)
	return slices.Clone(u.Settings), u.Changed
}

// SettingsSince implements [store.Settings]. It never fails.
func (t *Table) SettingsSince(_ context.Context, version uint64) (store.SettingsUpdate, error) {
	return t.changesSince(version), nil
}

func (t *Table) changesSince(version uint64) store.SettingsUpdate {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.lazyInit()
	if t.changed == nil {
		t.changed = make(chan struct{})
	}

	u := store.SettingsUpdate{Version: t.version, Changed: t.changed}
	missed := t.version - version
	if missed > uint64(len(t.history)) {
		u.Settings, u.Whole = t.listAll(), true
		return u
	}

	type settingKey struct{ topicID, name string }
	seen := map[settingKey]bool{}
	for _, s := range t.history[len(t.history)-int(missed):] {
		if k := (settingKey{s.TopicID, s.Name}); !seen[k] {
			seen[k] = true
			s.Value = t.topics[s.TopicID][s.Name].Value
			u.Settings = append(u.Settings, s)
		}
	}
	return u
}

func (t *Table) listAll() []store.Setting {
	if t.cachedList == nil {
		for _, ofTopic := range t.topics {
			t.cachedList = slices.AppendSeq(t.cachedList, maps.Values(ofTopic))
		}
	}
	return t.cachedList
}

// Close closes the change notification channel permanently, which tells current and future readers that their
// settings may be stale. It may be called more than once.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	if !t.closed {
		t.closed = true
		close(t.changed)
	}
}
