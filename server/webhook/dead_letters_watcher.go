package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

const (
	// deadLetterPollInterval is how often the dead-letter topics are polled for new records. When a push
	// subscription writes a dead letter, the next poll comes early, but at least minDeadLetterPollInterval
	// after the previous one.
	deadLetterPollInterval    = 5 * time.Second
	minDeadLetterPollInterval = 500 * time.Millisecond
	// deadLetterPollTimeout limits how long one poll reads a single topic, because API requests for that
	// topic's dead letters are blocked meanwhile.
	deadLetterPollTimeout = 2 * time.Second
	// incompleteIndexGracePeriod is how long a dead-letter index may lag behind its topic, for example after
	// startup, before the status page shows an alert.
	incompleteIndexGracePeriod = 30 * time.Second
)

// A deadLetterWatcher keeps an in-memory index of each dead-letter topic, and counts the unresolved dead
// letters of each consumer.
type deadLetterWatcher struct {
	indexFactory *letters.IndexFactory
	wake         chan struct{} // asks the polling goroutine to poll early

	mu        sync.Mutex
	running   bool
	indexes   map[string]*letters.Index // keyed by the name of the dead-letter topic
	consumers map[consumerID]*consumerDeadLetterCount
}

// A consumerDeadLetterCount caches the number of unresolved dead letters of one consumer. It is guarded by
// deadLetterWatcher.mu.
type consumerDeadLetterCount struct {
	owner letters.Owner
	// countedView is the view of the consumer's dead letters from which the cached count was computed.
	// Counting many dead letters takes milliseconds, so it is repeated only when the view changes.
	countedView        letters.ConsumerView
	unresolved         int
	oldestUnresolvedMs int64
}

func (c *consumerDeadLetterCount) refreshDeadLetterCount(view letters.ConsumerView) {
	if view != c.countedView {
		c.countedView = view
		c.unresolved, c.oldestUnresolvedMs = view.Count()
	}
}

func newDeadLetterWatcher(engine store.Engine, memory int64) *deadLetterWatcher {
	return &deadLetterWatcher{
		indexFactory: letters.NewIndexFactory(engine, memory), wake: make(chan struct{}, 1), indexes: map[string]*letters.Index{},
	}
}

// getDeadLetterIndex returns the in-memory index of a dead-letter topic, or nil if none has been created yet.
func (w *deadLetterWatcher) getDeadLetterIndex(topic string) *letters.Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.indexes[topic]
}

// getOrCreateDeadLetterIndex returns the in-memory index of a consumer's dead-letter topic. The memory of a new
// index is charged to the consumer's owner, not to the client that happens to request the dead letters first.
func (s *Service) getOrCreateDeadLetterIndex(ctx context.Context, topic, consumer, deadLetterTopic string) *letters.Index {
	w := s.deadLetters
	if index := w.getDeadLetterIndex(deadLetterTopic); index != nil {
		return index
	}
	c, _ := s.consumers.Consumer(store.Peek(ctx), topic, consumer) // if the lookup fails, the index's memory is charged to the principal ""
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.indexes[deadLetterTopic] == nil {
		w.indexes[deadLetterTopic] = w.indexFactory.NewIndex(deadLetterTopic, c.Owner)
	}
	return w.indexes[deadLetterTopic]
}

// countUnresolvedDeadLetters returns how many of a consumer's dead letters are neither resent nor dismissed. The
// count is cached, so that paging through the list does not recount for each page.
func (w *deadLetterWatcher) countUnresolvedDeadLetters(id consumerID, view letters.ConsumerView) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := cmp.Or(w.consumers[id], &consumerDeadLetterCount{})
	c.refreshDeadLetterCount(view)
	return c.unresolved
}

func (w *deadLetterWatcher) requestEarlyPoll() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (c *settingsCache) mayHaveDeadLetters() bool { return c.hasPushes() || c.letterStates.Len() > 0 }

// startDeadLetterWatcher starts the goroutine that polls the dead-letter topics, unless it is already running
// or no consumer can have dead letters.
func (s *Service) startDeadLetterWatcher(cache *settingsCache) {
	w := s.deadLetters
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running || !cache.mayHaveDeadLetters() {
		return
	}
	w.running = true
	s.running.Go(func() {
		for s.pollDeadLetterTopics(s.lifetime) {
			select {
			case <-time.After(minDeadLetterPollInterval):
			case <-s.lifetime.Done():
			}
			select {
			case <-time.After(deadLetterPollInterval - minDeadLetterPollInterval):
			case <-w.wake:
			case <-s.lifetime.Done():
			}
		}
	})
}

// pollDeadLetterTopics brings all dead-letter indexes up to date, and reports whether polling should continue.
func (s *Service) pollDeadLetterTopics(ctx context.Context) bool {
	cache, err := s.currentSettings(ctx)
	if err != nil || ctx.Err() != nil {
		return ctx.Err() == nil && store.CodeOf(err) != store.CodeDraining
	}
	if !s.deadLetters.closeUnusedIndexes(cache) {
		return false
	}
	consumers, needed := cache.consumersWithDeadLetterTopics()
	s.refreshWatchedConsumers(ctx, consumers)
	for dead, id := range needed {
		pollCtx, cancel := context.WithTimeout(ctx, deadLetterPollTimeout)
		if _, why := s.getOrCreateDeadLetterIndex(pollCtx, consumers[id], id.consumer, dead).CatchUp(pollCtx).Incomplete(); errors.Is(why, context.DeadlineExceeded) {
			s.deadLetters.requestEarlyPoll()
		}
		cancel()
	}
	return true
}

// consumersWithDeadLetterTopics returns two maps. consumers maps each consumer that has a dead-letter topic to
// the name of the topic that it reads. deadLetterTopics maps each dead-letter topic to one of the consumers
// that use it.
func (c *settingsCache) consumersWithDeadLetterTopics() (consumers map[consumerID]string, deadLetterTopics map[string]consumerID) {
	consumers, deadLetterTopics = map[consumerID]string{}, map[string]consumerID{}
	c.mu.RLock()
	for id, p := range c.pushes {
		consumers[id] = p.stored.Topic
	}
	c.mu.RUnlock()
	for k := range c.letterStates.All() {
		consumers[consumerID{k.TopicID, k.Consumer}] = k.Topic
	}
	for id := range consumers {
		if dead := c.deadLetterTopic(id); dead != "" {
			deadLetterTopics[dead] = id
		} else {
			delete(consumers, id)
		}
	}
	return consumers, deadLetterTopics
}

// closeUnusedIndexes closes the indexes of dead-letter topics that no consumer uses, and reports whether
// polling should continue. Polling stops when no consumer can have dead letters, so that an idle Service leaks
// no goroutine if it is never closed.
func (w *deadLetterWatcher) closeUnusedIndexes(cache *settingsCache) (keepRunning bool) {
	var unused []*letters.Index
	w.mu.Lock()
	// Compute the needed topics while holding w.mu. Otherwise a request could add an index in between, which
	// would then be closed as unused.
	_, needed := cache.consumersWithDeadLetterTopics()
	for topic, index := range w.indexes {
		if _, used := needed[topic]; !used {
			unused = append(unused, index)
			delete(w.indexes, topic)
		}
	}
	keepRunning = cache.mayHaveDeadLetters()
	w.running = keepRunning
	w.mu.Unlock()
	for _, index := range unused {
		index.Close()
	}
	return keepRunning
}

// refreshWatchedConsumers sets the consumers whose dead letters are counted for the status page. It leaves out
// any that have been deleted.
func (s *Service) refreshWatchedConsumers(ctx context.Context, consumers map[consumerID]string) {
	ctx, cancel := context.WithTimeout(store.Peek(ctx), indexCatchUpTimeout)
	defer cancel()
	s.deadLetters.mu.Lock()
	before := s.deadLetters.consumers
	s.deadLetters.mu.Unlock()
	now := map[consumerID]*consumerDeadLetterCount{}
	for id, topic := range consumers {
		t, _, err := s.findConsumer(ctx, topic, id.consumer)
		switch code := store.CodeOf(err); {
		case code == store.CodeUnknownTopic, code == store.CodeUnknownConsumer, err == nil && t.ID != id.topicID:
		case before[id] != nil:
			// Keep a known consumer and its cached count, even if the lookup failed because Kafka is
			// unreachable.
			now[id] = before[id]
		case err == nil:
			now[id] = &consumerDeadLetterCount{owner: deadLetterOwner(&t, id.consumer)}
		}
	}
	s.deadLetters.mu.Lock()
	defer s.deadLetters.mu.Unlock()
	s.deadLetters.consumers = now
}

// OpenLetters summarizes one consumer's unresolved dead letters, meaning those that were neither resent nor
// dismissed.
type OpenLetters struct {
	Topic, Consumer string
	Open            int
	// Finding is the status-page alert about the consumer's dead letters, or nil if nothing needs attention.
	Finding *openapi.Finding
}

// OpenLetters returns the number of unresolved dead letters for each consumer that has a dead-letter topic,
// sorted by topic and consumer name. It is fast enough to be called every second.
func (s *Service) OpenLetters(ctx context.Context) (all []OpenLetters) {
	_ = s.settings.Refresh(ctx) // if the refresh fails, the previously cached settings are used
	cache, w := s.cache, s.deadLetters
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, c := range w.consumers {
		index := w.indexes[cache.deadLetterTopic(id)]
		if index == nil {
			continue
		}
		snapshot := index.Snapshot()
		c.refreshDeadLetterCount(snapshot.ConsumerView(c.owner, cache.deadLetterStates(id)))
		all = append(all, OpenLetters{Topic: c.owner.Topic, Consumer: c.owner.Consumer, Open: c.unresolved, Finding: c.deadLetterFinding(snapshot, cache.getPush(id) != nil)})
	}
	slices.SortFunc(all, func(a, b OpenLetters) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return all
}

// deadLetterFinding returns a status-page alert if the consumer has unresolved dead letters, or if its
// dead-letter topic could not be read completely. Otherwise it returns nil. isPush selects the advice for a
// push subscription instead of a consumer client.
func (c *consumerDeadLetterCount) deadLetterFinding(snapshot *letters.Snapshot, isPush bool) *openapi.Finding {
	topic, consumer, dead := c.owner.Topic, c.owner.Consumer, c.countedView.Topic()
	f := openapi.Finding{Level: status.LevelAttention, Code: status.CodeDeadLetters, Topic: topic, Consumer: consumer, Times: int64(c.unresolved)}
	since, why := snapshot.Incomplete()
	full := errors.Is(why, letters.ErrTooMany) || errors.Is(why, letters.ErrNoMemory)
	incomplete := full || why != nil && time.Since(since) >= incompleteIndexGracePeriod
	switch {
	case c.unresolved > 0:
		since = time.UnixMilli(c.oldestUnresolvedMs)
		f.Sentence = fmt.Sprintf("The consumer %q of topic %q has %s.", consumer, topic, pluralize(int64(c.unresolved), "open dead letter", "open dead letters"))
		then := fmt.Sprintf("and retry the letters with the lines that the status page shows for this consumer. "+
			"Do not simply run the handler on topic %q, which may have the letters of other consumers too", dead)
		if isPush {
			then = "and run " + status.Command("push resend", "--all", topic, consumer)
		}
		f.Advice = fmt.Sprintf("%s shows why. Fix the handler, %s.", status.Command("dead-letters list", "", topic, consumer), then)
		if incomplete {
			f.Sentence += fmt.Sprintf(" There may be more, because not all of topic %q has been read.", dead)
		}
	case incomplete:
		f.Sentence = fmt.Sprintf("The consumer %q of topic %q may have open dead letters, because not all of topic %q has been read.", consumer, topic, dead)
		f.Advice = "The server keeps trying. Check that the topic can be read."
	default:
		return nil
	}
	if full {
		f.Advice = fmt.Sprintf("The server keeps the first %d letters of a topic, or as many as fit into this consumer's share of its memory. "+
			"Resend or dismiss those, and then trim them from topic %q with oncelog topic trim.", letters.MaxDeadLetters, dead)
	}
	f.Since = formatTime(since)
	return &f
}
