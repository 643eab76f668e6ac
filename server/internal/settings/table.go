package settings

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// A Key identifies one setting of a [Table].
type Key struct {
	Topic, TopicID string
	Consumer       string // empty in a table that has one setting per topic
}

// KeyOf returns the key of a consumer's setting in topic t.
func KeyOf(t *store.Topic, consumer string) Key {
	return Key{Topic: t.Name, TopicID: t.ID, Consumer: consumer}
}

// A Table holds the parsed values of one kind of setting, as of the last refresh of its [Cache]. The values that
// Get and All return are shared, so callers must not modify them.
type Table[V any] struct {
	cache   *Cache
	name    string
	parse   func([]byte) V
	entries map[entryID]entry[V] // guarded by cache.mu
}

type entryID struct{ topicID, consumer string }

type entry[V any] struct {
	key   Key
	value V
}

// NewTable adds a table to a Cache that has not been refreshed yet. If name ends with a slash, each consumer has
// one setting, which is stored under name followed by the consumer's name. Otherwise each topic has one setting.
//
// parse decodes a stored value, which is never empty, and decides what an invalid one means. It must not call
// the Cache.
func NewTable[V any](c *Cache, name string, parse func([]byte) V) *Table[V] {
	t := &Table[V]{cache: c, name: name, parse: parse, entries: map[entryID]entry[V]{}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables[name] = t.apply
	return t
}

// apply records a changed setting. The caller must hold t.cache.mu.
func (t *Table[V]) apply(k Key, value []byte) {
	if id := (entryID{k.TopicID, k.Consumer}); len(value) > 0 {
		t.entries[id] = entry[V]{k, t.parse(value)}
	} else {
		delete(t.entries, id)
	}
}

// Get returns the value of a setting, or the zero value and false if the setting does not exist.
func (t *Table[V]) Get(topicID, consumer string) (value V, exists bool) {
	t.cache.mu.RLock()
	defer t.cache.mu.RUnlock()
	e, exists := t.entries[entryID{topicID, consumer}]
	return e.value, exists
}

// Len returns the number of settings in the table.
func (t *Table[V]) Len() int {
	t.cache.mu.RLock()
	defer t.cache.mu.RUnlock()
	return len(t.entries)
}

// All returns the table's settings in a new map.
func (t *Table[V]) All() map[Key]V {
	t.cache.mu.RLock()
	defer t.cache.mu.RUnlock()

	all := make(map[Key]V, len(t.entries))
	for _, e := range t.entries {
		all[e.key] = e.value
	}
	return all
}

// Setting returns the topic setting that stores value under k.
func (t *Table[V]) Setting(k Key, value []byte) store.Setting {
	return store.Setting{Topic: k.Topic, TopicID: k.TopicID, Name: t.name + k.Consumer, Value: value}
}

// Put stores a value whatever the current one is, or deletes the setting if value is empty.
func (t *Table[V]) Put(ctx context.Context, k Key, value []byte) error {
	return t.cache.Put(ctx, t.Setting(k, value))
}

// Delete deletes a setting. It writes nothing if the table does not have the setting.
func (t *Table[V]) Delete(ctx context.Context, k Key) error {
	if _, exists := t.Get(k.TopicID, k.Consumer); !exists {
		return nil
	}
	return t.Put(ctx, k, nil)
}

// Update locks a setting and does a read-modify-write of it, as described for [Lock.Update]. change gets its own
// copy of the current value, which it may modify, or the zero value if the setting does not exist.
func (t *Table[V]) Update(ctx context.Context, k Key, change func(old V) ([]byte, error)) error {
	lock, err := t.cache.Lock(ctx, k.Topic, t.name+k.Consumer)
	if err != nil {
		return err
	}
	defer lock.Unlock()

	return lock.Update(ctx, k.TopicID, func(stored store.Setting) ([]byte, error) {
		var old V
		if stored.Value != nil {
			old = t.parse(stored.Value)
		}
		return change(old)
	})
}
