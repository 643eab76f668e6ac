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

// A push commits the records that it has delivered, filtered or given up all alike. A story tells them apart by the push's
// filter and its dead letters. So when either changes, the old rules are kept in a setting. Otherwise a record that an
// earlier filter excluded would read as delivered. The time before a push, and a worker's former dead-letter topic, are
// kept as such rules too.

// ruleHistoryPrefix begins the name of the setting with a consumer's former pushes. The consumer's name follows.
const ruleHistoryPrefix = "former/"

// Limits of that setting. Beyond them, the oldest pushes are forgotten.
const (
	maxRuleHistoryEntries = 8
	maxRuleHistoryBytes   = 32 << 10
)

// Rules are retired before the change is stored, and the push goes on following them until it hears of the change. They
// therefore count for pendingFor at first, which also covers a crash and a write that lands late. Other gateways hear of
// a stored change within gatewayLag.
const (
	provisionalRuleLifetime = time.Hour
	gatewayPropagationDelay = 5 * time.Second
)

// pushRuleHistory are the rules that a consumer's pushes no longer have. Times are in milliseconds since 1970.
type pushRuleHistory struct {
	// ForgottenUntil is when the newest of the forgotten pushes ended.
	ForgottenUntil int64       `json:"forgottenUntil,omitzero"`
	Pushes         []pushRules `json:"pushes"` // oldest first
}

// pushRules are the settings that let a push pass a record without delivering it.
type pushRules struct {
	Until           int64               `json:"until"` // when they were replaced; 0 for the present ones
	Filter          map[string][]string `json:"filter,omitzero"`
	DeadLetterTopic string              `json:"deadLetterTopic,omitzero"`
}

// dropOldest forgets some of the pushes.
func (h *pushRuleHistory) dropOldest(n int) {
	for _, r := range h.Pushes[:n] {
		h.ForgottenUntil = max(h.ForgottenUntil, r.Until)
	}
	h.Pushes = h.Pushes[n:]
}

func pushRulesFromSettings(p *openapi.PushRequest) pushRules {
	return pushRules{Filter: p.Filter, DeadLetterTopic: p.DeadLetterTopic}
}

// matchesFilter reports whether the filter lets a record through.
func (r *pushRules) matchesFilter(record *batch.Record) bool {
	var filter match.Filter
	for place, texts := range r.Filter {
		for _, text := range texts {
			_ = filter.Where(place, text) // it was checked before it was stored
		}
	}
	return filter.Matches(record)
}

// rawValue returns the value of a setting, or nil if there is none.
func (c *settingsCache) rawValue(id settingID) []byte {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.stored[id].Value
}

func (c *settingsCache) ruleHistory(id consumerID) pushRuleHistory {
	return parseRuleHistory(c.rawValue(settingID{id.topicID, ruleHistoryPrefix + id.consumer}))
}

func parseRuleHistory(value []byte) (history pushRuleHistory) {
	if value != nil && json.Unmarshal(value, &history) != nil {
		return pushRuleHistory{ForgottenUntil: time.Now().UnixMilli()}
	}
	return history
}

// storeClockNow returns the time by the store's clock, for comparisons with the arrival times of records.
func (s *Service) storeClockNow() time.Time {
	ahead := status.ClockAhead(s.engine)
	return time.Now().Add(ahead)
}

// updateRuleHistory changes a consumer's former pushes. change reports whether there is anything to store.
func (s *Service) updateRuleHistory(ctx context.Context, t *store.Topic, consumer string, change func(*settingsCache, *pushRuleHistory) bool) error {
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

// encode returns the value of the setting. It forgets the pushes that do not fit.
func (h *pushRuleHistory) encode() ([]byte, error) {
	for {
		value, err := json.Marshal(h)
		if err != nil || len(h.Pushes) <= maxRuleHistoryEntries && len(value) <= maxRuleHistoryBytes {
			return value, err
		}
		h.dropOldest(1)
	}
}

// archivePushRules remembers the rules of a consumer if next has others. next is nil if the push is deleted. Call it under the
// push's lock, before the change is stored, and call endRetired once it is.
func (s *Service) archivePushRules(ctx context.Context, t *store.Topic, consumer string, next *openapi.PushRequest) error {
	return s.updateRuleHistory(ctx, t, consumer, func(cache *settingsCache, history *pushRuleHistory) bool {
		var old pushRules
		id := consumerID{t.ID, consumer}
		if p := cache.getPush(id); p != nil {
			old = pushRulesFromSettings(&p.public.Settings)
			old.Until = s.storeClockNow().Add(provisionalRuleLifetime).UnixMilli()
		} else if next != nil {
			old = pushRules{Until: s.storeClockNow().UnixMilli(), Filter: next.Filter, DeadLetterTopic: cache.deadLetterTopic(id)}
		}
		history.Pushes = append(history.Pushes, old)
		return next == nil || !maps.EqualFunc(old.Filter, next.Filter, slices.Equal) || old.DeadLetterTopic != next.DeadLetterTopic
	})
}

// finalizeArchivedRules makes a push follow a change that has been stored, and notes that its retired rules end there. Call it under
// the push's lock. If it fails, stories are only less certain, so it returns no error.
func (s *Service) finalizeArchivedRules(ctx context.Context, t *store.Topic, consumer string) {
	if _, err := s.reconcileWorkers(ctx); err != nil {
		return
	}
	end := s.storeClockNow().UnixMilli()
	if s.clustered {
		end += gatewayPropagationDelay.Milliseconds()
	}
	_ = s.updateRuleHistory(ctx, t, consumer, func(_ *settingsCache, history *pushRuleHistory) (changed bool) {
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

// archiveDeadLetterTopic remembers a dead-letter topic that a worker no longer uses.
func (s *Service) archiveDeadLetterTopic(ctx context.Context, t *store.Topic, consumer, deadLetterTopic string) error {
	return s.updateRuleHistory(ctx, t, consumer, func(_ *settingsCache, history *pushRuleHistory) bool {
		history.Pushes = append(history.Pushes, pushRules{Until: s.storeClockNow().UnixMilli(), DeadLetterTopic: deadLetterTopic})
		return true
	})
}

// purgeOldFilterValues removes the texts that a topic's pushes once had in their filters, and no longer have. Such a text may
// be the key of a person who is being erased, and no route shows or deletes it.
func (s *Service) purgeOldFilterValues(ctx context.Context, topic string) error {
	if s.settings == nil {
		return nil
	}
	t, cache, err := s.findTopicAndSettings(store.Peek(ctx), topic)
	if err != nil {
		return err
	}
	for _, consumer := range cache.consumersWithRuleHistory(t.ID) {
		err = errors.Join(err, s.updateRuleHistory(ctx, &t, consumer, func(cache *settingsCache, history *pushRuleHistory) bool {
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

// hasFilterValuesNotIn reports whether the filter has a text that another filter lacks.
func (r *pushRules) hasFilterValuesNotIn(other map[string][]string) bool {
	for place, texts := range r.Filter {
		if slices.ContainsFunc(texts, func(text string) bool { return !slices.Contains(other[place], text) }) {
			return true
		}
	}
	return false
}

// consumersWithRuleHistory returns the consumers of a topic that have former pushes.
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

// ForgetPast deletes the former pushes and the resent records of a consumer that has been deleted.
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
