// Package settingtable keeps an engine's settings in memory, and tells readers which of them have changed.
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

// minHistory is how many changes a table remembers at least.
const minHistory = 1024

// Table has the settings of all topics. A change costs the same however many there are. The zero value is empty,
// and safe for concurrent use.
type Table struct {
	mu         sync.Mutex
	topics     map[string]map[string]store.Setting // by topic id and name
	count      int
	cachedList []store.Setting // all of them; nil if nobody has asked since the last change

	// history has the settings of the last changes, without their values. It is at least as long as the table, so a reader
	// that has fallen behind it has missed more changes than it has to read again.
	history []store.Setting
	version uint64 // after the last change

	changed chan struct{} // nil if nobody has asked since the last change
	closed  bool
}

// Put replaces settings, all at once. Those without a value are deleted. It keeps the values.
func (t *Table) Put(settings ...store.Setting) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range settings {
		t.put(s)
	}
}

// Replace is like Put, but also deletes all other settings.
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

// DeleteTopic deletes the settings of the topic with an id.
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
	s.Topic = cmp.Or(s.Topic, ofTopic[s.Name].Topic) // a cluster knows only the id of what it deletes
	t.count -= len(ofTopic)
	if len(s.Value) > 0 {
		ofTopic[s.Name] = s
	} else if delete(ofTopic, s.Name); len(ofTopic) == 0 {
		delete(t.topics, s.TopicID)
	}
	t.count += len(ofTopic)

	s.Value = nil
	t.history, t.cachedList = append(t.history, s), nil
	t.version++
	if keep := max(t.count, minHistory); len(t.history) > 2*keep {
		t.history = slices.Clone(t.history[len(t.history)-keep:])
	}
	if t.changed != nil && !t.closed {
		close(t.changed)
		t.changed = nil
	}
}

// lazyInit lets the versions begin at a random number, so that neither 0 nor a version of another table is taken for one.
func (t *Table) lazyInit() {
	if t.topics == nil {
		t.topics, t.version = map[string]map[string]store.Setting{}, 1<<62+rand.Uint64N(1<<62)
	}
}

// OfTopic returns the settings of the topic with an id.
func (t *Table) OfTopic(id string) []store.Setting {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.topics[id]))
}

// All returns what [store.Settings] lists.
func (t *Table) All() (all []store.Setting, changed <-chan struct{}) {
	u := t.changesSince(0)
	return slices.Clone(u.Settings), u.Changed
}

// SettingsSince implements [store.SettingsFeed]. It never fails.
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
	type key struct{ topicID, name string }
	seen := map[key]bool{}
	for _, s := range t.history[len(t.history)-int(missed):] {
		if k := (key{s.TopicID, s.Name}); !seen[k] {
			seen[k], s.Value = true, t.topics[s.TopicID][s.Name].Value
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

// Close tells all readers, also later ones, that what they have may be out of date. It may be called more than once.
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
