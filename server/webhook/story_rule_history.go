package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A push subscription commits an offset in the same way whether it delivered, filtered or dead-lettered the
// record. A delivery trace tells these cases apart from the push's rules, meaning its filter and its
// dead-letter topic. When either changes, the old rules are therefore kept in a history setting. Otherwise, a
// record that an earlier filter excluded would be reported as delivered. The history also covers the time
// before the push existed, and a consumer client's former dead-letter topics.

// ruleHistoryPrefix, followed by a consumer name, is the name of the topic setting that stores the consumer's
// former filters and dead-letter topics.
const ruleHistoryPrefix = "former/"

// These constants limit the stored history of a consumer's filters and dead-letter topics. The oldest entries
// are dropped when a limit is exceeded.
const (
	maxRuleHistoryEntries = 8
	maxRuleHistoryBytes   = 32 << 10
)

const (
	// provisionalRuleLifetime is how long an old filter or dead-letter topic is assumed to stay in use while it
	// is being replaced. The history stores this overestimate first, in case the server crashes, and gets the
	// real end time once the change is applied.
	provisionalRuleLifetime = time.Hour
	// gatewayPropagationDelay is how long other Kafka gateways are assumed to keep using replaced settings.
	gatewayPropagationDelay = 5 * time.Second
)

// deliveryRuleHistory is the stored list of a consumer's former filters and dead-letter topics. Times are Unix
// milliseconds.
type deliveryRuleHistory struct {
	// ForgottenUntil is the end time of the newest entry that was dropped from the history, or 0 if none was
	// dropped.
	ForgottenUntil int64           `json:"forgottenUntil,omitzero"`
	Pushes         []deliveryRules `json:"pushes"` // former filters and dead-letter topics, oldest first
}

// deliveryRules holds the two settings that let a push subscription commit a record without delivering it: the
// filter and the dead-letter topic.
type deliveryRules struct {
	Until           int64               `json:"until"` // when these rules were replaced, in Unix milliseconds; 0 for the current rules
	Filter          map[string][]string `json:"filter,omitzero"`
	DeadLetterTopic string              `json:"deadLetterTopic,omitzero"`
}

// dropOldest removes the n oldest entries from the history, and advances ForgottenUntil to the end of the
// period that they covered.
func (h *deliveryRuleHistory) dropOldest(n int) {
	for _, r := range h.Pushes[:n] {
		h.ForgottenUntil = max(h.ForgottenUntil, r.Until)
	}
	h.Pushes = h.Pushes[n:]
}

func deliveryRulesFromSettings(p *openapi.PushRequest) deliveryRules {
	return deliveryRules{Filter: p.Filter, DeadLetterTopic: p.DeadLetterTopic}
}

// matchesFilter reports whether the push subscription's filter selects the record for delivery.
func (r *deliveryRules) matchesFilter(record *batch.Record) bool {
	var filter match.Filter
	for place, texts := range r.Filter {
		for _, text := range texts {
			_ = filter.Where(place, text) // the filter was validated before it was stored
		}
	}
	return filter.Matches(record)
}

// rawValue returns the stored bytes of a setting, or nil if the setting does not exist.
func (c *settingsCache) rawValue(id settingID) []byte {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.stored[id].Value
}

func (c *settingsCache) getDeliveryRuleHistory(id consumerID) deliveryRuleHistory {
	return parseRuleHistory(c.rawValue(settingID{id.topicID, ruleHistoryPrefix + id.consumer}))
}

func parseRuleHistory(value []byte) (history deliveryRuleHistory) {
	if value != nil && json.Unmarshal(value, &history) != nil {
		return deliveryRuleHistory{ForgottenUntil: time.Now().UnixMilli()}
	}
	return history
}

// currentStoreTime returns the current time on the store's clock, which may be ahead of the machine's. Use it for
// times that are compared with the append times of records.
func (s *Service) currentStoreTime() time.Time {
	ahead := status.ClockAhead(s.engine)
	return time.Now().Add(ahead)
}

// updateDeliveryRuleHistory does a read-modify-write of a consumer's history of filters and dead-letter topics.
// change modifies the history and reports whether to store it. It is called again if another Kafka gateway
// wrote concurrently.
func (s *Service) updateDeliveryRuleHistory(ctx context.Context, t *store.Topic, consumer string, change func(*settingsCache, *deliveryRuleHistory) bool) error {
	unlock, err := s.lockSetting(ctx, t.Name, ruleHistoryPrefix+consumer)
	if err != nil {
		return err
	}
	defer unlock()
	return retryOnConflict(ctx, func() error {
		cache, err := s.currentSettings(ctx)
		if err != nil {
			return err
		}
		setting := store.Setting{Topic: t.Name, TopicID: t.ID, Name: ruleHistoryPrefix + consumer}
		stored := cache.rawValue(newSettingID(&setting))
		history := parseRuleHistory(stored)
		if !change(cache, &history) {
			return nil
		}
		if setting.Value, err = history.encode(); err != nil {
			return err
		}
		return s.compareAndSwapSetting(ctx, setting, stored)
	})
}

// encode returns the history as JSON, after dropping the oldest entries that exceed the count and size limits.
func (h *deliveryRuleHistory) encode() ([]byte, error) {
	for {
		value, err := json.Marshal(h)
		if err != nil || len(h.Pushes) <= maxRuleHistoryEntries && len(value) <= maxRuleHistoryBytes {
			return value, err
		}
		h.dropOldest(1)
	}
}

// archiveDeliveryRules saves a consumer's filter and dead-letter topic in its history if they are about to
// change. next holds the new settings, or is nil if the push subscription is being deleted.
//
// With the push's setting lock held, call archiveDeliveryRules, store the change, and then call
// markOldDeliveryRulesEnded.
func (s *Service) archiveDeliveryRules(ctx context.Context, t *store.Topic, consumer string, next *openapi.PushRequest) error {
	return s.updateDeliveryRuleHistory(ctx, t, consumer, func(cache *settingsCache, history *deliveryRuleHistory) bool {
		var old deliveryRules
		id := consumerID{t.ID, consumer}
		if p := cache.getPush(id); p != nil {
			old = deliveryRulesFromSettings(&p.public.Settings)
			old.Until = s.currentStoreTime().Add(provisionalRuleLifetime).UnixMilli()
		} else if next != nil {
			old = deliveryRules{Until: s.currentStoreTime().UnixMilli(), Filter: next.Filter, DeadLetterTopic: cache.deadLetterTopic(id)}
		}
		history.Pushes = append(history.Pushes, old)
		return next == nil || !maps.EqualFunc(old.Filter, next.Filter, slices.Equal) || old.DeadLetterTopic != next.DeadLetterTopic
	})
}

// markOldDeliveryRulesEnded records when a push subscription stopped using its previous filter and dead-letter
// topic. It applies the new settings to the worker, and then replaces the estimated end times in the history
// with the current time. The caller must hold the subscription's setting lock. Errors are ignored, because they
// only make more delivery traces report an unknown outcome.
func (s *Service) markOldDeliveryRulesEnded(ctx context.Context, t *store.Topic, consumer string) {
	if _, err := s.reconcileWorkers(ctx); err != nil {
		return
	}
	end := s.currentStoreTime().UnixMilli()
	if s.traits.SharedByServers {
		end += gatewayPropagationDelay.Milliseconds()
	}
	_ = s.updateDeliveryRuleHistory(ctx, t, consumer, func(_ *settingsCache, history *deliveryRuleHistory) (changed bool) {
		if history.ForgottenUntil > end {
			history.ForgottenUntil, changed = end, true
		}
		for i := range history.Pushes {
			if r := &history.Pushes[i]; r.Until > end {
				r.Until, changed = end, true
			}
		}
		return changed
	})
}

// recordFormerDeadLetterTopic adds a dead-letter topic that a consumer client no longer uses to the consumer's
// history.
func (s *Service) recordFormerDeadLetterTopic(ctx context.Context, t *store.Topic, consumer, deadLetterTopic string) error {
	return s.updateDeliveryRuleHistory(ctx, t, consumer, func(_ *settingsCache, history *deliveryRuleHistory) bool {
		history.Pushes = append(history.Pushes, deliveryRules{Until: s.currentStoreTime().UnixMilli(), DeadLetterTopic: deadLetterTopic})
		return true
	})
}

// purgeOldFilterValues removes filter values that are no longer in use from the settings history of a topic's
// push subscriptions, along with all older history. It runs after an erasure, because a value such as a
// customer ID may identify the person whose data is being erased, and no API route can delete it.
func (s *Service) purgeOldFilterValues(ctx context.Context, topic string) error {
	if s.settings == nil {
		return nil
	}
	t, cache, err := s.findTopicAndSettings(store.Peek(ctx), topic)
	if err != nil {
		return err
	}
	for _, consumer := range cache.consumersWithRuleHistory(t.ID) {
		err = errors.Join(err, s.updateDeliveryRuleHistory(ctx, &t, consumer, func(cache *settingsCache, history *deliveryRuleHistory) bool {
			var present map[string][]string
			if p := cache.getPush(consumerID{t.ID, consumer}); p != nil {
				present = p.public.Settings.Filter
			}
			for i, r := range slices.Backward(history.Pushes) {
				if r.hasFilterValuesNotIn(present) {
					history.dropOldest(i + 1)
					return true
				}
			}
			return false
		}))
	}
	return err
}

// hasFilterValuesNotIn reports whether r's filter contains a value that the other filter does not.
func (r *deliveryRules) hasFilterValuesNotIn(other map[string][]string) bool {
	for place, texts := range r.Filter {
		if slices.ContainsFunc(texts, func(text string) bool { return !slices.Contains(other[place], text) }) {
			return true
		}
	}
	return false
}

// consumersWithRuleHistory returns the consumers of a topic that have a stored history of filters and
// dead-letter topics.
func (c *settingsCache) consumersWithRuleHistory(topicID string) (consumers []string) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for id := range c.stored {
		if consumer, ok := strings.CutPrefix(id.name, ruleHistoryPrefix); ok && id.topicID == topicID {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// ForgetPast deletes a consumer's history of former push settings and resent offsets. Call it after the
// consumer has been deleted.
func (s *Service) ForgetPast(ctx context.Context, topic, consumer string) error {
	if s.settings == nil {
		return nil
	}
	t, cache, err := s.findTopicAndSettings(ctx, topic)
	for _, name := range []string{ruleHistoryPrefix + consumer, resentPrefix + consumer} {
		if err == nil && cache.rawValue(settingID{t.ID, name}) != nil {
			err = s.deleteSetting(ctx, &t, name)
		}
	}
	return err
}
