package webhook

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
)

// incidentAttentionPeriod is how long after its last occurrence the status page shows an incident as needing
// attention.
const incidentAttentionPeriod = time.Hour

// hmacAndTokenHeaders lists the authentication headers of well-known webhook senders that have no dedicated
// signature preset, and use the generic hmac or token preset.
var hmacAndTokenHeaders = []string{
	"Paddle-Signature", "X-Zendesk-Webhook-Signature", "X-HubSpot-Signature-v3", "Linear-Signature",
	"X-Gitlab-Token", "X-Telegram-Bot-Api-Secret-Token",
}

// hasWebhookAuthHeader reports whether a request carries the signature or token header of a well-known sender,
// or the header that src expects. This tells real webhooks from the requests of internet scanners, which should
// raise no alert. src may be nil.
func hasWebhookAuthHeader(header http.Header, src *Source) bool {
	has := func(name string) bool { return header.Values(name) != nil }
	return signature.SenderOf(header) != "" || src != nil && has(src.public.Header) ||
		slices.ContainsFunc(hmacAndTokenHeaders, has)
}

// Refused records that an inbound webhook request was rejected with the given problem code. It updates the
// metrics, the source's list of recent rejections and the status page. Pass the Hook that [Service.Hook]
// returned, even if that call also returned an error.
func (s *Service) Refused(h *Hook, topic string, header http.Header, code, detail string) {
	s.opts.Metrics.Requested(code)
	now := s.opts.Now()
	src := h.source
	detail = fmt.Sprintf("%.500s", detail)
	isSigned := hasWebhookAuthHeader(header, src)
	if src != nil {
		refusal := openapi.HookRefusal{At: codec.FormatTime(now), Code: code, Detail: detail}
		if !isSigned {
			refusal.Detail += " (an unsigned request may come from anybody, so no finding counts it)"
		}
		src.refusals.add(refusal)
	}

	switch {
	case !isSigned:
		return
	case src != nil:
		incident := newRejectedWebhookIncident(src.stored.Topic, detail)
		incident.Refusal = &status.Refusal{At: now}
		s.incidents.Retries.Await(h.bodyFingerprint(), incident.Refusal)
		s.incidents.Note(now, incident)
	case code == string(store.CodeUnknownSource):
		s.incidents.Note(now, newUnconfiguredWebhookIncident(topic))
	default:
		return
	}
	s.opts.Metrics.refused.Add(1)
}

// Committed records that all events of the request have been stored. Earlier rejections of the same request
// body then count as resolved on the status page.
func (h *Hook) Committed() { h.service.incidents.Retries.Resolve(h.bodyFingerprint()) }

func (h *Hook) bodyFingerprint() status.Fingerprint {
	return status.BodyFingerprint(h.topic.Name, h.BodyDigest)
}

func newRejectedWebhookIncident(topic, detail string) status.Incident {
	return status.Incident{
		Code:   status.CodeHookRefused,
		Topic:  topic,
		Urgent: incidentAttentionPeriod,
		Sentence: func(named string, times int64) string {
			return fmt.Sprintf("%s refused for %s", pluralize(times, "webhook was", "webhooks were"), describeTopic(named))
		},
		Reason: detail,
		Quote: func(f *openapi.Finding, reason string, times int64) {
			if times < f.Times {
				f.Sentence += fmt.Sprintf(", %s of them for this reason", status.Grouped(times))
			}
			f.Sentence += ": " + reason + "."
		},
		Advice: status.Command("source show", "", topic) + " lists the reasons. " +
			"Fix the cause, and then have the sender resend the events, because not every sender retries by itself.",
	}
}

// newUnconfiguredWebhookIncident describes a webhook that was sent to a topic with no source configured. All topic
// names share one incident, because unauthenticated clients choose the name and could otherwise create any
// number of incidents.
func newUnconfiguredWebhookIncident(topic string) status.Incident {
	path := "/hooks/…"
	if store.ValidTopicName(topic) {
		path = "/hooks/" + topic
	}

	return status.Incident{
		Code:   status.CodeHookRefused,
		Urgent: incidentAttentionPeriod,
		Sentence: func(_ string, times int64) string {
			return fmt.Sprintf("%s sent to a topic without a source, the last to %q.",
				pluralize(times, "signed webhook was", "signed webhooks were"), path)
		},
		Advice: "Check the URL that the sender has, or create the source with oncelog source set. " +
			"Then have the sender resend the events.",
	}
}

// describeTopic returns the words that name a topic in the text of an alert. topic is empty when so many topics
// were affected that their incidents were combined into one.
func describeTopic(topic string) string {
	if topic == "" {
		return "further topics"
	}
	return fmt.Sprintf("topic %q", topic)
}

// resolveWebhookIncidents ends a topic's alerts about rejected webhooks and reused event IDs. It is called when
// the topic's inbound webhook configuration changes, because that is how an operator fixes these problems. If
// sourceExists is true, it also ends the alert about webhooks sent to unconfigured topics.
func (s *Service) resolveWebhookIncidents(topic string, sourceExists bool) {
	s.incidents.End(status.CodeHookRefused, topic, "")
	s.incidents.End(status.CodeHookIDReused, topic, "")
	if sourceExists {
		s.incidents.End(status.CodeHookRefused, "", "")
	}
}

// reportTrimmedBeforeDelivery raises a status-page alert because records were trimmed before a push
// subscription delivered them. It returns true if the alert is new, and false if it added to an existing alert.
func (s *Service) reportTrimmedBeforeDelivery(name push.Name, records int64) (first bool) {
	return s.incidents.Note(s.opts.Now(), status.Incident{
		Code:     status.CodePushTrimmed,
		Topic:    name.Topic,
		Consumer: name.Consumer,
		Count:    records,
		Urgent:   incidentAttentionPeriod,
		Sentence: func(topic string, times int64) string {
			who := "their pushes"
			if topic != "" {
				who = fmt.Sprintf("the push %q", name.Consumer)
			}
			return fmt.Sprintf("%s deleted from %s before %s had sent them.",
				pluralize(times, "record was", "records were"), describeTopic(topic), who)
		},
		Advice: "The target will never get them. " +
			"Retention also deletes undelivered records, so set it longer than the target's longest outage.",
	})
}

const (
	// maxTrackedEventIDs is how many duplicate event IDs are tracked per webhook source to detect IDs that are
	// not unique.
	maxTrackedEventIDs = 100
	// idReuseBodyThreshold is how many different bodies must arrive as duplicates of one event ID before the ID
	// is reported as not unique. Fewer prove nothing, because some senders change a detail of the body when
	// they retry.
	idReuseBodyThreshold = 3
	// suspectIDThreshold is how many event IDs must each have had duplicates with two different bodies before the
	// server logs a warning. That catches an order's ID that only three events share. It raises no finding, because
	// a sender whose retries differ causes it too.
	suspectIDThreshold = 3
)

// An eventIDReuseDetector notices when a webhook source's configured event ID does not identify a single event,
// for example because the operator selected the subscription ID by mistake. Every event after the first would
// then be dropped as a duplicate, while the sender gets success responses.
type eventIDReuseDetector struct {
	mu       sync.Mutex
	ids      []repeatedEventID // in LRU order, with the most recently duplicated ID last
	suspects []string          // the first suspectIDThreshold IDs whose duplicates have differed
}

type repeatedEventID struct {
	id         string
	bodyHashes []uint64 // hashes of the latest distinct bodies that arrived with this event ID
}

var bodyHashSeed = maphash.MakeSeed()

// recordDuplicate tracks an event that was dropped as a duplicate, and returns how many more events now appear
// to have been dropped by mistake. Drops count as mistakes once the same ID has arrived with
// idReuseBodyThreshold different bodies. shouldWarn is true only once, when suspectIDThreshold is reached.
func (d *eventIDReuseDetector) recordDuplicate(id string, bodyHash uint64) (dropped int64, shouldWarn bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	seen := repeatedEventID{id: id}
	if at := slices.IndexFunc(d.ids, func(e repeatedEventID) bool { return e.id == id }); at >= 0 {
		seen = d.ids[at]
		d.ids = slices.Delete(d.ids, at, at+1)
	} else if len(d.ids) == maxTrackedEventIDs {
		d.ids = slices.Delete(d.ids, 0, 1)
	}

	switch {
	case slices.Contains(seen.bodyHashes, bodyHash):
	case len(seen.bodyHashes) == idReuseBodyThreshold:
		seen.bodyHashes = append(slices.Delete(seen.bodyHashes, 0, 1), bodyHash)
		dropped = 1
	default:
		seen.bodyHashes = append(seen.bodyHashes, bodyHash)
		if len(seen.bodyHashes) == idReuseBodyThreshold {
			dropped = idReuseBodyThreshold
		}
	}
	d.ids = append(d.ids, seen)

	isNewSuspect := len(seen.bodyHashes) > 1 && !slices.Contains(d.suspects, id)
	if !isNewSuspect || len(d.suspects) == suspectIDThreshold {
		return dropped, false
	}
	d.suspects = append(d.suspects, id)
	return dropped, len(d.suspects) == suspectIDThreshold
}

func (h *Hook) checkEventIDReuse(id string, bodyHash uint64) {
	place := h.source.public.IdempotencyKeyFrom
	if place == "" {
		return
	}

	dropped, shouldWarn := h.source.idReuse.recordDuplicate(id, bodyHash)
	if shouldWarn {
		h.service.opts.Logger.Warn("webhooks with different bodies were dropped as duplicates; "+
			"check that the source's --idempotency-key-from selects a value that is unique to each event",
			slog.String("topic", h.topic.Name), slog.String("place", place))
	}
	if dropped == 0 {
		return
	}

	h.service.incidents.Note(h.service.opts.Now(), status.Incident{
		Code:   status.CodeHookIDReused,
		Topic:  h.topic.Name,
		Count:  dropped,
		Urgent: incidentAttentionPeriod,
		Sentence: func(topic string, times int64) string {
			return fmt.Sprintf("%d different webhooks for %s were dropped as repeats, "+
				"the last with the event id %.60q.",
				times, describeTopic(topic), id)
		},
		Advice: place + " does not seem to tell the sender's events apart. " +
			"Run oncelog source update with another --idempotency-key-from, " +
			"then have the sender resend only the events that the topic lacks. " +
			"The stored ones would get new keys, and be stored twice.",
	})
}
