package webhook

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
)

// A decryption outage is a period in which a topic rejects all webhooks because the server's key cannot decrypt
// the secrets that verify them. It lasts until the topic's webhook source is configured again, or until a
// server starts with the right key. Such outages end at different times for different topics, so each topic
// stores its own.

// decryptionOutageHistory is the stored history of the periods in which a topic's source rejected webhooks because
// its secrets could not be decrypted. Times are Unix milliseconds.
type decryptionOutageHistory struct {
	// Since is the start of the ongoing outage, which is the last time the topic is known to have been able to
	// accept webhooks. It is 0 if there is no ongoing outage.
	Since int64    `json:"since,omitempty"`
	Ended []outage `json:"ended,omitempty"` // outages that have ended, newest first
}

// outagePeriods returns the periods in which the webhook source's secrets could not be decrypted, newest first.
// An ongoing period is reported as ending now.
func (l decryptionOutageHistory) outagePeriods(now int64) []outage {
	if l.Since == 0 {
		return l.Ended
	}
	return prependOutage(l.Ended, outage{From: min(l.Since, now), To: now})
}

// persistDecryptionOutages stores the start of an outage for each topic whose webhook secrets can no longer be
// decrypted, and the end for each topic that works again. A new outage starts at the server's last heartbeat.
func (s *Service) persistDecryptionOutages(ctx context.Context, cache *settingsCache, lastHeartbeat, now int64) error {
	changes := cache.decryptionOutageUpdates(cmp.Or(lastHeartbeat, now), now)
	for src, l := range changes {
		value, err := json.Marshal(l)
		if err != nil {
			return err
		}
		if err := s.settings.Put(ctx, store.Setting{Topic: src.stored.Topic, TopicID: src.stored.TopicID, Name: decryptionOutageSettingName, Value: value}); err != nil {
			return err
		}
	}
	_, err := s.currentSettings(ctx) // refresh the cache, so that DescribeSource shows the changes immediately
	return err
}

// decryptionOutageUpdates returns the updated outage history of each webhook source whose secrets have become
// undecryptable, or decryptable again, since its history was stored.
func (c *settingsCache) decryptionOutageUpdates(lastHeartbeat, now int64) map[*Source]decryptionOutageHistory {
	c.mu.RLock()
	defer c.mu.RUnlock()
	changes := map[*Source]decryptionOutageHistory{}
	for id := range c.undecryptable {
		if l := c.decryptionOutages[id.topicID]; id.name == sourceSettingName && l.Since == 0 {
			changes[c.sources.byTopicID[id.topicID]] = decryptionOutageHistory{Since: lastHeartbeat, Ended: l.Ended}
		}
	}
	for topicID, l := range c.decryptionOutages {
		if src := c.sources.byTopicID[topicID]; l.Since != 0 && src != nil && !src.isUndecryptable() {
			changes[src] = decryptionOutageHistory{Ended: l.outagePeriods(now)}
		}
	}
	return changes
}

func (c *settingsCache) hasDecryptionOutageSince(t time.Time) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, l := range c.decryptionOutages {
		if len(outagesEndedAfter(l.Ended, t)) > 0 {
			return true
		}
	}
	return false
}

// periodsUnableToAcceptWebhooks returns all periods in which a topic could not accept webhooks: the server's outages, and the
// times when the source's secrets could not be decrypted. Overlapping periods are merged. serverOutages and the
// result are ordered newest first.
func (c *settingsCache) periodsUnableToAcceptWebhooks(topicID string, serverOutages []outage, now int64) []outage {
	c.mu.RLock()
	own := c.decryptionOutages[topicID].outagePeriods(now)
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
