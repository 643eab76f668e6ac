package letters

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/store"
)

// pollInterval is how often the dead-letter topics are polled for new records. When a push subscription writes a
// dead letter, the next poll comes early, but at least minPollInterval after the previous one.
const (
	pollInterval    = 5 * time.Second
	minPollInterval = 500 * time.Millisecond
)

// Usage tells a [Watcher] how consumers currently use dead-letter topics. The Watcher calls it while holding its
// lock, so its methods must not block or call the Watcher.
type Usage interface {
	// MayHaveDeadLetters reports whether any consumer can have dead letters.
	MayHaveDeadLetters() bool
	// TopicsInUse returns the names of all dead-letter topics, each with one of the consumers that use it.
	TopicsInUse() map[string]settings.Key
	// OfConsumer returns a consumer's dead-letter topic, or "" if it has none, and the states of its dead
	// letters, which may be nil.
	OfConsumer(settings.Key) (topic string, states *States)
}

// A Watcher keeps an in-memory index of each dead-letter topic, and counts the unresolved dead letters of each
// consumer. It has no goroutine of its own. The caller runs one that polls the topics; see
// [Watcher.BeginPolling].
type Watcher struct {
	factory *IndexFactory
	usage   Usage
	wake    chan struct{} // asks the polling goroutine to poll early

	mu        sync.Mutex
	polling   bool
	indexes   map[string]*Index // keyed by the name of the dead-letter topic
	consumers map[settings.Key]*unresolvedCount
}

// An unresolvedCount caches the number of unresolved dead letters of one consumer. It is guarded by Watcher.mu.
type unresolvedCount struct {
	owner Owner
	// view is the view of the consumer's dead letters from which the count was computed. Counting many dead
	// letters takes milliseconds, so it is repeated only when the view changes.
	view       ConsumerView
	unresolved int
	oldestMs   int64
}

func (c *unresolvedCount) refresh(view ConsumerView) {
	if view != c.view {
		c.view = view
		c.unresolved, c.oldestMs = view.Count()
	}
}

// NewWatcher returns a Watcher whose indexes share a budget of memory bytes.
func NewWatcher(engine store.Engine, memory int64, usage Usage) *Watcher {
	return &Watcher{
		factory:   NewIndexFactory(engine, memory),
		usage:     usage,
		wake:      make(chan struct{}, 1),
		indexes:   map[string]*Index{},
		consumers: map[settings.Key]*unresolvedCount{},
	}
}

// Index returns the index of a dead-letter topic, or nil if none has been created yet.
func (w *Watcher) Index(topic string) *Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.indexes[topic]
}

// EnsureIndex returns the index of a dead-letter topic. If there is none, it creates one, whose memory is charged
// to principal.
func (w *Watcher) EnsureIndex(topic, principal string) *Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.indexes[topic] == nil {
		w.indexes[topic] = w.factory.NewIndex(topic, principal)
	}
	return w.indexes[topic]
}

// BeginPolling reports whether the caller must start the goroutine that polls the dead-letter topics. It returns
// false if that goroutine is already running, or if no consumer can have dead letters. The goroutine calls
// [Watcher.CloseUnusedIndexes] in each poll, and [Watcher.WaitForNextPoll] after it.
func (w *Watcher) BeginPolling() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.polling {
		return false
	}
	w.polling = w.usage.MayHaveDeadLetters()
	return w.polling
}

// CloseUnusedIndexes closes the indexes of dead-letter topics that no consumer uses, and reports whether polling
// must continue. Polling stops when no consumer can have dead letters, so that an idle server leaks no goroutine
// if it is never closed.
func (w *Watcher) CloseUnusedIndexes() (keepPolling bool) {
	var unused []*Index
	w.mu.Lock()
	// List the topics in use while holding w.mu. Otherwise a request could add an index in between, which would
	// then be closed as unused.
	inUse := w.usage.TopicsInUse()
	for topic, index := range w.indexes {
		if _, used := inUse[topic]; !used {
			unused = append(unused, index)
			delete(w.indexes, topic)
		}
	}

	keepPolling = w.usage.MayHaveDeadLetters()
	w.polling = keepPolling
	w.mu.Unlock()

	for _, index := range unused {
		index.Close()
	}
	return keepPolling
}

// WaitForNextPoll returns when the next poll is due, or when ctx ends.
func (w *Watcher) WaitForNextPoll(ctx context.Context) {
	select {
	case <-time.After(minPollInterval):
	case <-ctx.Done():
	}

	select {
	case <-time.After(pollInterval - minPollInterval):
	case <-w.wake:
	case <-ctx.Done():
	}
}

// RequestEarlyPoll shortens the current or the next call of [Watcher.WaitForNextPoll].
func (w *Watcher) RequestEarlyPoll() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// WatchedConsumers returns, in a new map, the consumers whose dead letters are counted.
func (w *Watcher) WatchedConsumers() map[settings.Key]Owner {
	w.mu.Lock()
	defer w.mu.Unlock()
	owners := make(map[settings.Key]Owner, len(w.consumers))
	for k, c := range w.consumers {
		owners[k] = c.owner
	}
	return owners
}

// WatchConsumers sets the consumers whose dead letters are counted. Those that were watched before keep their
// cached counts.
func (w *Watcher) WatchConsumers(owners map[settings.Key]Owner) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.consumers, func(k settings.Key, c *unresolvedCount) bool { return owners[k] != c.owner })
	for k, owner := range owners {
		if w.consumers[k] == nil {
			w.consumers[k] = &unresolvedCount{owner: owner}
		}
	}
}

// CountUnresolved returns how many dead letters in a consumer's view are neither resent nor dismissed. The count
// of a watched consumer is cached, so that paging through the list does not recount for each page.
func (w *Watcher) CountUnresolved(consumer settings.Key, view ConsumerView) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := cmp.Or(w.consumers[consumer], &unresolvedCount{})
	c.refresh(view)
	return c.unresolved
}

// A Summary describes the unresolved dead letters of one consumer.
type Summary struct {
	settings.Key
	DeadLetterTopic string
	Snapshot        *Snapshot // what was counted
	Unresolved      int
	OldestMs        int64 // append time of the oldest unresolved dead letter, in Unix milliseconds
}

// Summaries returns a Summary for each watched consumer whose dead-letter topic has an index, sorted by topic
// and consumer name. It reads no records.
func (w *Watcher) Summaries() (all []Summary) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for k, c := range w.consumers {
		topic, states := w.usage.OfConsumer(k)
		if index := w.indexes[topic]; index != nil {
			snapshot := index.Snapshot()
			c.refresh(snapshot.ConsumerView(c.owner, states))
			all = append(all, Summary{
				Key:             k,
				DeadLetterTopic: topic,
				Snapshot:        snapshot,
				Unresolved:      c.unresolved,
				OldestMs:        c.oldestMs,
			})
		}
	}

	slices.SortFunc(all, func(a, b Summary) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return all
}
