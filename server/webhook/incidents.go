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

// calmAfter is how long after its last occurrence an incident needs attention.
const calmAfter = time.Hour

// hmacAndTokenHeaders carry the credentials of well-known senders that have no preset of their own.
var hmacAndTokenHeaders = []string{
	"Paddle-Signature", "X-Zendesk-Webhook-Signature", "X-HubSpot-Signature-v3", "Linear-Signature",
	"X-Gitlab-Token", "X-Telegram-Bot-Api-Secret-Token",
}

// fromSender reports whether a request has the header of a well-known sender, or the one that its source expects.
// Scanners have neither.
func fromSender(header http.Header, src *Source) bool {
	has := func(name string) bool { return header.Values(name) != nil }
	return signature.SenderOf(header) != "" || src != nil && has(src.shown.Header) || slices.ContainsFunc(hmacAndTokenHeaders, has)
}

// Refused records that a request for a topic's hook got a problem as its answer. h is what [Service.Hook] has
// returned, even with an error.
func (s *Service) Refused(h *Hook, topic string, header http.Header, code, detail string) {
	s.o.Metrics.Requested(code)
	now, src := s.o.Now(), h.source
	detail = fmt.Sprintf("%.500s", detail)
	if src != nil {
		src.refusals.add(openapi.HookRefusal{At: formatTime(now), Code: code, Detail: detail})
	}
	switch {
	case !fromSender(header, src):
		return
	case src != nil:
		incident := refusedBySource(src.stored.Topic, detail)
		incident.Refusal = &status.Refusal{At: now}
		s.incidents.Retries.Await(h.fingerprint(), incident.Refusal)
		s.incidents.Note(now, incident)
	case code == string(store.CodeUnknownSource):
		s.incidents.Note(now, refusedWithoutSource(topic))
	default:
		return
	}
	s.o.Metrics.refused.Add(1)
}

// Committed records that all events of the request are stored, which resolves earlier refusals of the same body.
func (h *Hook) Committed() { h.service.incidents.Retries.Resolve(h.fingerprint()) }

func (h *Hook) fingerprint() status.Fingerprint {
	return status.BodyFingerprint(h.topic.Name, "", h.BodyDigest)
}

func refusedBySource(topic, detail string) status.Incident {
	return status.Incident{
		Code: status.CodeHookRefused, Topic: topic, Urgent: calmAfter,
		Sentence: func(named string, times int64) string {
			return fmt.Sprintf("%s refused for %s: %s.", counted(times, "webhook was", "webhooks were"), orSeveral(named), detail)
		},
		Advice: status.Command("source show", "", topic) + " lists the reasons. Fix the cause, and then have the sender resend the events, because not every sender retries by itself.",
	}
}

// refusedWithoutSource is one incident for all names, because anybody can choose them.
func refusedWithoutSource(topic string) status.Incident {
	path := "/hooks/…"
	if store.ValidTopicName(topic) {
		path = "/hooks/" + topic
	}
	return status.Incident{
		Code: status.CodeHookRefused, Urgent: calmAfter,
		Sentence: func(_ string, times int64) string {
			return fmt.Sprintf("%s sent to a topic without a source, the last to %s.", counted(times, "signed webhook was", "signed webhooks were"), path)
		},
		Advice: "Check the URL that the sender has, or create the source with oncelog source set. Then have the sender resend the events.",
	}
}

// orSeveral names the topic of a finding. It has none if there were too many to tell apart.
func orSeveral(topic string) string {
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

// noteTrimmed records that a push will never send some records, and reports whether that is news.
func (s *Service) noteTrimmed(name push.Name, records int64) (first bool) {
	return s.incidents.Note(s.o.Now(), status.Incident{
		Code: status.CodePushTrimmed, Topic: name.Topic, Consumer: name.Consumer, Count: records, Urgent: calmAfter,
		Sentence: func(topic string, times int64) string {
			who := "their pushes"
			if topic != "" {
				who = "the push " + name.Consumer
			}
			return fmt.Sprintf("%s deleted from %s before %s had sent them.", counted(times, "record was", "records were"), orSeveral(topic), who)
		},
		Advice: "The target will never get them. Retention does not wait for a push, so make it longer than the target can be away.",
	})
}

const (
	// watchedIDs is how many repeated event ids of a source are watched.
	watchedIDs = 100
	// reusedAfter is how many different bodies show that an id does not belong to one event. Fewer prove nothing, because
	// some senders change a detail when they retry.
	reusedAfter = 3
)

// repeats watches a source whose operator has chosen the place of the event id. If that is wrong, such as the id of the
// subscription, each event after the first is dropped as a repeat while the sender hears that all is well.
type repeats struct {
	mu  sync.Mutex
	ids []repeatedID // the one that was repeated last comes last
}

type repeatedID struct {
	id     string
	bodies []uint64 // hashes of the last different ones
}

var bodySeed = maphash.MakeSeed()

// add notes a repeat. It returns how many events it shows to have been dropped: 0 unless the id is reused.
func (r *repeats) add(id string, body uint64) (dropped int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := repeatedID{id: id}
	if at := slices.IndexFunc(r.ids, func(e repeatedID) bool { return e.id == id }); at >= 0 {
		seen = r.ids[at]
		r.ids = slices.Delete(r.ids, at, at+1)
	} else if len(r.ids) == watchedIDs {
		r.ids = slices.Delete(r.ids, 0, 1)
	}
	switch {
	case slices.Contains(seen.bodies, body):
	case len(seen.bodies) == reusedAfter:
		seen.bodies, dropped = append(slices.Delete(seen.bodies, 0, 1), body), 1
	default:
		if seen.bodies = append(seen.bodies, body); len(seen.bodies) == reusedAfter {
			dropped = reusedAfter
		}
	}
	r.ids = append(r.ids, seen)
	return dropped
}

func (h *Hook) repeatedID(id string, bodyHash uint64) {
	place := h.source.shown.IdempotencyKeyFrom
	if place == "" {
		return
	}
	dropped := h.source.repeats.add(id, bodyHash)
	if dropped == 0 {
		return
	}
	h.service.incidents.Note(h.service.o.Now(), status.Incident{
		Code: status.CodeHookIDReused, Topic: h.topic.Name, Count: dropped, Urgent: calmAfter,
		Sentence: func(topic string, times int64) string {
			return fmt.Sprintf("%d different webhooks for %s were dropped as repeats, the last with the event id %.60q.", times, orSeveral(topic), id)
		},
		Advice: place + " does not seem to tell the sender's events apart. Run oncelog source update with another --idempotency-key-from, " +
			"then have the sender resend the events.",
	})
}
