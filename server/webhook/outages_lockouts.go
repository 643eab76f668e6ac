package webhook

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// A source whose secrets the key does not open refuses all webhooks, although the server is ready. That outage lasts until
// the source is set again, or until a server starts with the right key. It ends at another time for each source, so each
// topic has a record of its own.

// sourceLockoutSetting is the value of the setting lockout. Times are in milliseconds since 1970.
type sourceLockoutSetting struct {
	// Since is the last time at which the source is known to have worked; 0: it works again.
	Since int64    `json:"since,omitempty"`
	Ended []outage `json:"ended,omitempty"` // newest first
}

// outagePeriods returns the lockouts, newest first. One that has not ended lasts until now.
func (l sourceLockoutSetting) outagePeriods(now int64) []outage {
	if l.Since == 0 {
		return l.Ended
	}
	return prependOutage(l.Ended, outage{From: min(l.Since, now), To: now})
}

// persistSourceLockouts stores which sources have stopped working since the last sign of life, and which work again.
func (s *Service) persistSourceLockouts(ctx context.Context, cache *settingsCache, lastHeartbeat, now int64) error {
	changes := cache.sourceLockoutUpdates(cmp.Or(lastHeartbeat, now), now)
	for src, l := range changes {
		value, err := json.Marshal(l)
		if err != nil {
			return err
		}
		if err := s.settings.PutSetting(ctx, store.Setting{Topic: src.stored.Topic, TopicID: src.stored.TopicID, Name: lockoutSettingName, Value: value}); err != nil {
			return err
		}
	}
	_, err := s.currentSettings(ctx) // so that a description shows the changes at once
	return err
}

// sourceLockoutUpdates returns a new value for each source whose setting is out of date.
func (c *settingsCache) sourceLockoutUpdates(lastHeartbeat, now int64) map[*Source]sourceLockoutSetting {
	c.mu.RLock()
	defer c.mu.RUnlock()
	changes := map[*Source]sourceLockoutSetting{}
	for id := range c.undecryptable {
		if l := c.lockouts[id.topicID]; id.name == sourceSettingName && l.Since == 0 {
			changes[c.sources.byTopicID[id.topicID]] = sourceLockoutSetting{Since: lastHeartbeat, Ended: l.Ended}
		}
	}
	for topicID, l := range c.lockouts {
		if src := c.sources.byTopicID[topicID]; l.Since != 0 && src != nil && !src.isUndecryptable() {
			changes[src] = sourceLockoutSetting{Ended: l.outagePeriods(now)}
		}
	}
	return changes
}

func (c *settingsCache) anyLockoutEndedAfter(t time.Time) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, l := range c.lockouts {
		if len(outagesEndedAfter(l.Ended, t)) > 0 {
			return true
		}
	}
	return false
}

// sourceOutages adds the lockouts of a topic's source to the outages of the server, and joins the periods that overlap. Both
// lists are newest first.
func (c *settingsCache) sourceOutages(topicID string, serverOutages []outage, now int64) []outage {
	c.mu.RLock()
	own := c.lockouts[topicID].outagePeriods(now)
	c.mu.RUnlock()
	if len(own) == 0 {
		return serverOutages
	}
	all := slices.Concat(own, serverOutages)
	slices.SortFunc(all, func(a, b outage) int { return cmp.Compare(a.From, b.From) })
	var joined []outage
	for _, o := range all {
		if len(joined) > 0 && o.From <= joined[0].To {
			joined[0] = outage{From: joined[0].From, To: max(joined[0].To, o.To), Merged: joined[0].Merged || o.Merged}
		} else {
			joined = prependOutage(joined, o)
		}
	}
	return joined
}
