package webhook

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

const (
	// deadLetterPollTimeout limits how long one poll reads a single topic, because API requests for that
	// topic's dead letters are blocked meanwhile.
	deadLetterPollTimeout = 2 * time.Second
	// incompleteIndexGracePeriod is how long a dead-letter index may lag behind its topic, for example after
	// startup, before the status page shows an alert.
	incompleteIndexGracePeriod = 30 * time.Second
)

// deadLetterUsage implements [letters.Usage] with the settings cache.
type deadLetterUsage struct{ cache *settingsCache }

func (u deadLetterUsage) MayHaveDeadLetters() bool {
	return u.cache.hasPushes() || u.cache.letterStates.Len() > 0
}

func (u deadLetterUsage) TopicsInUse() map[string]settings.Key {
	_, topics := u.cache.consumersWithDeadLetterTopics()
	return topics
}

func (u deadLetterUsage) OfConsumer(k settings.Key) (string, *letters.States) {
	id := consumerID{k.TopicID, k.Consumer}
	return u.cache.deadLetterTopic(id), u.cache.deadLetterStates(id)
}

// consumersWithDeadLetterTopics returns the consumers that have a dead-letter topic. It also returns the names
// of those topics, each with one of the consumers that use it.
func (c *settingsCache) consumersWithDeadLetterTopics() (
	consumers []settings.Key,
	deadLetterTopics map[string]settings.Key,
) {
	candidates := c.letterStates.All()
	c.mu.RLock()
	for id, p := range c.pushes {
		candidates[settings.Key{Topic: p.stored.Topic, TopicID: id.topicID, Consumer: id.consumer}] = nil
	}
	c.mu.RUnlock()

	deadLetterTopics = map[string]settings.Key{}
	for k := range candidates {
		if dead := c.deadLetterTopic(consumerID{k.TopicID, k.Consumer}); dead != "" {
			consumers = append(consumers, k)
			deadLetterTopics[dead] = k
		}
	}
	return consumers, deadLetterTopics
}

// getOrCreateDeadLetterIndex returns the in-memory index of a consumer's dead-letter topic. The memory of a new
// index is charged to the consumer's owner, not to the client that happens to request the dead letters first.
func (s *Service) getOrCreateDeadLetterIndex(
	ctx context.Context, topic, consumer, deadLetterTopic string,
) *letters.Index {
	if index := s.deadLetters.Index(deadLetterTopic); index != nil {
		return index
	}
	// If the lookup fails, the index's memory is charged to the principal "".
	c, _ := s.engine.Consumer(store.Peek(ctx), topic, consumer)
	return s.deadLetters.EnsureIndex(deadLetterTopic, c.Owner)
}

// startDeadLetterPolling starts the goroutine that polls the dead-letter topics, unless it is already running
// or no consumer can have dead letters.
func (s *Service) startDeadLetterPolling() {
	if s.deadLetters.BeginPolling() {
		s.running.Go(func() {
			for s.pollDeadLetterTopics(s.lifetime) {
				s.deadLetters.WaitForNextPoll(s.lifetime)
			}
		})
	}
}

// pollDeadLetterTopics brings all dead-letter indexes up to date, and reports whether polling should continue.
func (s *Service) pollDeadLetterTopics(ctx context.Context) bool {
	cache, err := s.currentSettings(ctx)
	if err != nil || ctx.Err() != nil {
		return ctx.Err() == nil && store.CodeOf(err) != store.CodeDraining
	}
	if !s.deadLetters.CloseUnusedIndexes() {
		return false
	}

	consumers, needed := cache.consumersWithDeadLetterTopics()
	s.refreshWatchedConsumers(ctx, consumers)
	for dead, k := range needed {
		pollCtx, cancel := context.WithTimeout(ctx, deadLetterPollTimeout)
		index := s.getOrCreateDeadLetterIndex(pollCtx, k.Topic, k.Consumer, dead)
		if _, why := index.CatchUp(pollCtx).Incomplete(); errors.Is(why, context.DeadlineExceeded) {
			s.deadLetters.RequestEarlyPoll()
		}
		cancel()
	}
	return true
}

// refreshWatchedConsumers sets the consumers whose dead letters are counted for the status page. It leaves out
// any that have been deleted.
func (s *Service) refreshWatchedConsumers(ctx context.Context, consumers []settings.Key) {
	ctx, cancel := context.WithTimeout(store.Peek(ctx), indexCatchUpTimeout)
	defer cancel()

	before := s.deadLetters.WatchedConsumers()
	now := map[settings.Key]letters.Owner{}
	for _, k := range consumers {
		t, _, err := s.findConsumer(ctx, k.Topic, k.Consumer)
		owner, watched := before[k]
		switch code := store.CodeOf(err); {
		case code == store.CodeUnknownTopic, code == store.CodeUnknownConsumer, err == nil && t.ID != k.TopicID:
		case watched:
			// Keep a known consumer, even if the lookup failed because Kafka is unreachable.
			now[k] = owner
		case err == nil:
			now[k] = deadLetterOwner(&t, k.Consumer)
		}
	}

	s.deadLetters.WatchConsumers(now)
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
	for _, c := range s.deadLetters.Summaries() {
		isPush := s.cache.getPush(consumerID{c.TopicID, c.Consumer}) != nil
		all = append(all, OpenLetters{
			Topic:    c.Topic,
			Consumer: c.Consumer,
			Open:     c.Unresolved,
			Finding:  deadLetterFinding(&c, isPush),
		})
	}
	return all
}

// deadLetterFinding returns a status-page alert if the consumer has unresolved dead letters, or if its
// dead-letter topic could not be read completely. Otherwise it returns nil. isPush selects the advice for a
// push subscription instead of a consumer client.
func deadLetterFinding(c *letters.Summary, isPush bool) *openapi.Finding {
	topic, consumer, dead := c.Topic, c.Consumer, c.DeadLetterTopic
	f := openapi.Finding{
		Level:    status.LevelAttention,
		Code:     status.CodeDeadLetters,
		Topic:    topic,
		Consumer: consumer,
		Times:    int64(c.Unresolved),
	}

	since, why := c.Snapshot.Incomplete()
	full := errors.Is(why, letters.ErrTooMany) || errors.Is(why, letters.ErrNoMemory)
	incomplete := full || why != nil && time.Since(since) >= incompleteIndexGracePeriod
	switch {
	case c.Unresolved > 0:
		since = time.UnixMilli(c.OldestMs)
		f.Sentence = fmt.Sprintf("The consumer %q of topic %q has %s.",
			consumer, topic, pluralize(int64(c.Unresolved), "open dead letter", "open dead letters"))
		then := adviseRetry(topic, consumer)
		if isPush {
			then = "and run " + status.Command("push resend", "--all", topic, consumer)
		}
		f.Advice = fmt.Sprintf("%s shows why. Fix the handler, %s.",
			status.Command("dead-letters list", "", topic, consumer), then)
		if incomplete {
			f.Sentence += fmt.Sprintf(" There may be more, because not all of topic %q has been read.", dead)
		}
	case incomplete:
		f.Sentence = fmt.Sprintf("The consumer %q of topic %q may have open dead letters, "+
			"because not all of topic %q has been read.",
			consumer, topic, dead)
		f.Advice = "The server keeps trying. Check that the topic can be read."
	default:
		return nil
	}

	if full {
		f.Advice = fmt.Sprintf("The server keeps the first %d letters of a topic, "+
			"or as many as fit into this consumer's share of its memory. "+
			"Resend, retry or dismiss those, for every consumer that shares the topic %q. "+
			"Then delete only those with oncelog topic trim.",
			letters.MaxDeadLetters, dead)
	}
	f.Since = codec.FormatTime(since)
	return &f
}

// adviseRetry returns the steps that retry all of a worker's dead letters in the consumer's own retry topic. In the
// original topic, the copies would count twice for whoever replays, exports or relays it.
func adviseRetry(topic, consumer string) string {
	target := retryTopicName(topic, consumer)
	to := "--to " + target
	if strings.HasPrefix(target, "-") { // as a separate word, the name would be parsed as a flag
		to = "--to=" + target
	}

	retry := "and run " + status.Command("dead-letters retry", to+" --all", topic, consumer)
	if target == topic {
		return retry
	}
	return fmt.Sprintf("run %s if that topic is missing, %s. Then run the worker on that topic too",
		status.Command("topic create", "", target), retry)
}

// retryTopicName suggests a name for a consumer's retry topic, which is topic itself if that has such a name. The
// status page's retry.js has the same rule.
func retryTopicName(topic, consumer string) string {
	shorten := func(name string) string { return name[max(0, len(name)-store.MaxTopicName):] }

	suffix := shorten("-" + consumer + "-retry")
	if strings.HasSuffix(topic, suffix) {
		return topic
	}
	return shorten(topic + suffix)
}
