package webhook

import (
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
)

// incidentAttentionPeriod is how long after its last occurrence an incident needs attention.
const incidentAttentionPeriod = time.Hour

// hmacAndTokenHeaders carry the credentials of well-known senders that have no preset of their own.
var hmacAndTokenHeaders = []string{
	"Paddle-Signature", "X-Zendesk-Webhook-Signature", "X-HubSpot-Signature-v3", "Linear-Signature",
	"X-Gitlab-Token", "X-Telegram-Bot-Api-Secret-Token",
}

// hasWebhookAuthHeader reports whether a request has the header of a well-known sender, or the one that its source expects.
// Scanners have neither.
func hasWebhookAuthHeader(header http.Header, src *Source) bool {
	has := func(name string) bool { return header.Values(name) != nil }
	return signature.SenderOf(header) != "" || src != nil && has(src.public.Header) || slices.ContainsFunc(hmacAndTokenHeaders, has)
}

// Refused records that a request for a topic's hook got a problem as its answer. h is what [Service.Hook] has
// returned, even with an error.
func (s *Service) Refused(h *Hook, topic string, header http.Header, code, detail string) {
	s.opts.Metrics.Requested(code)
	now, src := s.opts.Now(), h.source
	detail = fmt.Sprintf("%.500s", detail)
	if src != nil {
		src.refusals.add(openapi.HookRefusal{At: formatTime(now), Code: code, Detail: detail})
	}
	switch {
	case !hasWebhookAuthHeader(header, src):
		return
	case src != nil:
		incident := newRejectedWebhookIncident(src.stored.Topic, detail)
		incident.Refusal = &status.Refusal{At: now}
		s.incidents.Retries.Await(h.bodyFingerprint(), incident.Refusal)
		s.incidents.Note(now, incident)
	case code == string(store.CodeUnknownSource):
		s.incidents.Note(now, newMissingSourceIncident(topic))
	default:
		return
	}
	s.opts.Metrics.refused.Add(1)
}

// Committed records that all events of the request are stored, which resolves earlier refusals of the same body.
func (h *Hook) Committed() { h.service.incidents.Retries.Resolve(h.bodyFingerprint()) }

func (h *Hook) bodyFingerprint() status.Fingerprint {
	return status.BodyFingerprint(h.topic.Name, "", h.BodyDigest)
}

func newRejectedWebhookIncident(topic, detail string) status.Incident {
	return status.Incident{
		Code: status.CodeHookRefused, Topic: topic, Urgent: incidentAttentionPeriod,
		Sentence: func(named string, times int64) string {
			return fmt.Sprintf("%s refused for %s: %s.", pluralize(times, "webhook was", "webhooks were"), topicNameOrPlaceholder(named), detail)
		},
		Advice: status.Command("source show", "", topic) + " lists the reasons. Fix the cause, and then have the sender resend the events, because not every sender retries by itself.",
	}
}

// newMissingSourceIncident is one incident for all names, because anybody can choose them.
func newMissingSourceIncident(topic string) status.Incident {
	path := "/hooks/…"
	if store.ValidTopicName(topic) {
		path = "/hooks/" + topic
	}
	return status.Incident{
		Code: status.CodeHookRefused, Urgent: incidentAttentionPeriod,
		Sentence: func(_ string, times int64) string {
			return fmt.Sprintf("%s sent to a topic without a source, the last to %s.", pluralize(times, "signed webhook was", "signed webhooks were"), path)
		},
		Advice: "Check the URL that the sender has, or create the source with oncelog source set. Then have the sender resend the events.",
	}
}

// topicNameOrPlaceholder names the topic of a finding. It has none if there were too many to tell apart.
func topicNameOrPlaceholder(topic string) string {
	if topic == "" {
		return "further topics"
	}
	return topic
}

// endHookIncidents is called when a source was set or deleted, which is how its operator reacts to them.
func (s *Service) endHookIncidents(topic string, set bool) {
	s.incidents.End(status.CodeHookRefused, topic, "")
	s.incidents.End(status.CodeHookIDReused, topic, "")
	if set {
		s.incidents.End(status.CodeHookRefused, "", "")
	}
}

// reportTrimmedBeforeDelivery records that a push will never send some records, and reports whether that is news.
func (s *Service) reportTrimmedBeforeDelivery(name push.Name, records int64) (first bool) {
	return s.incidents.Note(s.opts.Now(), status.Incident{
		Code: status.CodePushTrimmed, Topic: name.Topic, Consumer: name.Consumer, Count: records, Urgent: incidentAttentionPeriod,
		Sentence: func(topic string, times int64) string {
			who := "their pushes"
			if topic != "" {
				who = "the push " + name.Consumer
			}
			return fmt.Sprintf("%s deleted from %s before %s had sent them.", pluralize(times, "record was", "records were"), topicNameOrPlaceholder(topic), who)
		},
		Advice: "The target will never get them. Retention does not wait for a push, so make it longer than the target can be away.",
	})
}

const (
	// maxTrackedEventIDs is how many repeated event ids of a source are watched.
	maxTrackedEventIDs = 100
	// idReuseBodyThreshold is how many different bodies show that an id does not belong to one event. Fewer prove nothing, because
	// some senders change a detail when they retry.
	idReuseBodyThreshold = 3
)

// eventIDReuseDetector watches a source whose operator has chosen the place of the event id. If that is wrong, such as the id of the
// subscription, each event after the first is dropped as a repeat while the sender hears that all is well.
type eventIDReuseDetector struct {
	mu  sync.Mutex
	ids []duplicateEventID // the one that was repeated last comes last
}

type duplicateEventID struct {
	id         string
	bodyHashes []uint64 // hashes of the last different ones
}

var bodyHashSeed = maphash.MakeSeed()

// recordDuplicate notes a repeat. It returns how many events it shows to have been dropped: 0 unless the id is reused.
func (d *eventIDReuseDetector) recordDuplicate(id string, bodyHash uint64) (dropped int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := duplicateEventID{id: id}
	if at := slices.IndexFunc(d.ids, func(e duplicateEventID) bool { return e.id == id }); at >= 0 {
		seen = d.ids[at]
		d.ids = slices.Delete(d.ids, at, at+1)
	} else if len(d.ids) == maxTrackedEventIDs {
		d.ids = slices.Delete(d.ids, 0, 1)
	}
	switch {
	case slices.Contains(seen.bodyHashes, bodyHash):
	case len(seen.bodyHashes) == idReuseBodyThreshold:
		seen.bodyHashes, dropped = append(slices.Delete(seen.bodyHashes, 0, 1), bodyHash), 1
	default:
		if seen.bodyHashes = append(seen.bodyHashes, bodyHash); len(seen.bodyHashes) == idReuseBodyThreshold {
			dropped = idReuseBodyThreshold
		}
	}
	d.ids = append(d.ids, seen)
	return dropped
}

func (h *Hook) checkEventIDReuse(id string, bodyHash uint64) {
	place := h.source.public.IdempotencyKeyFrom
	if place == "" {
		return
	}
	dropped := h.source.idReuse.recordDuplicate(id, bodyHash)
	if dropped == 0 {
		return
	}
	h.service.incidents.Note(h.service.opts.Now(), status.Incident{
		Code: status.CodeHookIDReused, Topic: h.topic.Name, Count: dropped, Urgent: incidentAttentionPeriod,
		Sentence: func(topic string, times int64) string {
			return fmt.Sprintf("%d different webhooks for %s were dropped as repeats, the last with the event id %.60q.", times, topicNameOrPlaceholder(topic), id)
		},
		Advice: place + " does not seem to tell the sender's events apart. Run oncelog source update with another --idempotency-key-from, " +
			"then have the sender resend the events.",
	})
}
