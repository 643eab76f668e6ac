package outages

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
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
func (t *Tracker) persistDecryptionOutages(ctx context.Context, lastHeartbeat, now int64) error {
	for k, l := range t.decryptionOutageUpdates(cmp.Or(lastHeartbeat, now), now) {
		value, err := json.Marshal(l)
		if err != nil {
			return err
		}
		if err := t.decryptionOutages.Put(ctx, k, value); err != nil {
			return err
		}
	}
	return t.config.Settings.Refresh(ctx) // so that List shows the changes immediately
}

// decryptionOutageUpdates returns the updated outage history of each webhook source whose secrets have become
// undecryptable, or decryptable again, since its history was stored.
func (t *Tracker) decryptionOutageUpdates(lastHeartbeat, now int64) map[settings.Key]decryptionOutageHistory {
	changes := map[settings.Key]decryptionOutageHistory{}
	for _, src := range t.config.Sources.Undecryptable() {
		if l, _ := t.decryptionOutages.Get(src.TopicID, ""); l.Since == 0 {
			changes[src.settingKey()] = decryptionOutageHistory{Since: lastHeartbeat, Ended: l.Ended}
		}
	}

	for k, l := range t.decryptionOutages.All() {
		if src, exists := t.config.Sources.Find(k.TopicID); l.Since != 0 && exists && !src.Undecryptable {
			changes[k] = decryptionOutageHistory{Ended: l.outagePeriods(now)}
		}
	}
	return changes
}

func (t *Tracker) hasDecryptionOutageSince(since time.Time) bool {
	for _, l := range t.decryptionOutages.All() {
		if len(outagesEndedAfter(l.Ended, since)) > 0 {
			return true
		}
	}
	return false
}

// periodsUnableToAcceptWebhooks returns all periods in which a topic could not accept webhooks: the server's outages, and the
// times when the source's secrets could not be decrypted. Overlapping periods are merged. serverOutages and the
// result are ordered newest first.
func (t *Tracker) periodsUnableToAcceptWebhooks(topicID string, serverOutages []outage, now int64) []outage {
	history, _ := t.decryptionOutages.Get(topicID, "")
	own := history.outagePeriods(now)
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
