package webhook

import (
	"context"
	"hash/maphash"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// keepIDs is how long event ids are remembered at least. Stripe resends events by hand for 30 days.
const keepIDs = 31 * 24 * time.Hour

// Principal returns who owns the event ids of a topic. They thus outlive secrets, tokens and the source itself.
func Principal(topic string) string { return access.HookPrefix + topic }

// Hook takes one request for a topic's source.
type Hook struct {
	// MaxBytes limits the body after decoding.
	MaxBytes int64

	service *Service
	topic   store.Topic
	source  *Source
}

// Hook finds the source of a topic. It does not reveal whether a topic without one exists.
func (s *Service) Hook(ctx context.Context, topic string) (Hook, error) {
	t, src, err := s.source(ctx, topic)
	if code := store.CodeOf(err); code == store.CodeUnknownTopic || code == store.CodeTopicDeleting {
		err = unknownSource(topic)
	}
	h := Hook{MaxBytes: s.maxBytes(&t), service: s, topic: t, source: src}
	if err == nil && src.locked() {
		err = store.Errorf(store.CodeNotReady, "the server's secret key does not open this source; start it with the right --secret-key-file, or set the source again")
	}
	return h, err
}

// Probe is [Hook.ProbeRequest] for a request without a query.
func (h *Hook) Probe(method string, header http.Header) (*signature.Reply, error) {
	return h.ProbeRequest(method, signature.Request{Header: header})
}

// ProbeRequest answers a GET or a HEAD, with which senders test a URL.
func (h *Hook) ProbeRequest(method string, req signature.Request) (*signature.Reply, error) {
	r := h.source.reader
	req.Header = r.Normalize(req.Header)
	switch reply, err := r.Subscribe(&req); {
	case err != nil:
		return nil, &store.Error{Code: store.CodeBadSignature, Detail: err.Error()}
	case reply != nil:
		return reply, nil
	case method == http.MethodGet && r.Signed(req.Header):
		return nil, store.Errorf(problem.CodeMethodNotAllowed, "this is an event, but only POST stores one; set the sender's method to POST")
	}
	if reply := r.Greet(&req); reply != nil {
		return reply, nil
	}
	return &signature.Reply{Status: http.StatusOK}, nil
}

// Delivery is a POST that was found in order.
type Delivery struct {
	// Unit stores the event once. It has no appends if the request is a handshake, or an empty list of events.
	Unit store.Unit
	// Reply is the answer, after the unit is committed. Nil: the sender takes the usual answer to an append.
	Reply *signature.Reply

	// For [Hook.Repeated]: the hash of the body, or of each event in it.
	bodyHash    uint64
	eventHashes []uint64
}

// Receive verifies a POST, and says what to store and what to answer. It stores nothing itself.
func (h *Hook) Receive(req signature.Request) (Delivery, error) {
	r := h.source.reader
	req.Header = r.Normalize(req.Header)
	if reply := r.Greet(&req); reply != nil {
		return Delivery{Reply: reply}, nil
	}
	if err := r.Verify(&req, h.service.o.Now()); err != nil {
		return Delivery{}, &store.Error{Code: store.CodeBadSignature, Detail: err.Error()}
	}
	if reply := r.Confirm(&req); reply != nil {
		return Delivery{Reply: reply}, nil
	}
	if r.splits() {
		return h.receiveEach(&req)
	}
	id, err := r.eventID(&req)
	if err != nil {
		return Delivery{}, store.Errorf(problem.CodeMalformed, "the signature is right, but there is no event id: %v", err)
	}
	rec := r.record(&req, id)
	var builder batch.Builder
	builder.Add(&rec)
	b := builder.Encode() // without a digest: payloads are not compared
	// The limit is about the body. A sender cannot know what is added to it, and would lose the event.
	b.PayloadBytes, b.LargestRecord = len(req.Body), len(req.Body)
	partition := store.Partition{Topic: h.topic.Name, Number: batch.KeyPartition(rec.Key, h.topic.Partitions)}
	return Delivery{Reply: r.Receipt, bodyHash: maphash.Bytes(bodySeed, req.Body), Unit: store.Unit{
		Principal: Principal(h.topic.Name),
		Key:       &store.Key{Text: id, AnyPayload: true, AtLeast: keepIDs},
		Appends:   []store.Append{{Partition: partition, Batch: b}},
	}}, nil
}

func (r *reader) eventID(req *signature.Request) (id string, err error) {
	for i := range r.idFrom {
		if id, err = place.Key(r.idFrom[i:i+1], req.Header, req.Body); err == nil {
			break
		}
	}
	return id, err
}

// recordKey returns the record key of an event: what is at keyFrom, or else its id.
func (r *reader) recordKey(header http.Header, event []byte, id string) []byte {
	if r.keyFrom != nil {
		if key, err := r.keyFrom.Text(header, event); err == nil && key != "" && len(key) <= store.MaxKeyBytes {
			return []byte(key)
		}
	}
	return []byte(id)
}

// record returns the record of an event. Whatever would make it invalid is left out, because a sender cannot
// mend its request.
func (r *reader) record(req *signature.Request, id string) batch.Record {
	rec := batch.Record{Key: r.recordKey(req.Header, req.Body, id), Value: req.Body, Timestamp: batch.NoTimestamp}
	if utf8.Valid(rec.Key) {
		rec.KeyForm = batch.FormText
	}
	if rec.Value == nil {
		rec.Value = []byte{} // nil would be a tombstone
	}
	t, _ := place.ParseType(req.Header.Get("Content-Type"))
	switch {
	case (t.Media == place.MediaJSON || t.Media == place.MediaForm || t.Media == "") && place.Unchanged(req.Body):
		rec.ValueForm = batch.FormJSON
	case t.Field == "" || len(t.Field) > store.MaxContentType:
		rec.ValueForm, rec.ContentType = batch.FormRaw, place.MediaBytes
	default:
		rec.ValueForm, rec.ContentType = batch.FormRaw, t.Field
	}
	rec.Headers = slices.DeleteFunc(place.Headers(r.keep, req.Header), func(h batch.Header) bool {
		return len(h.Name) > store.MaxHeaderName || len(h.Value) > store.MaxHeaderValue || len(r.keep) > len(r.Kept) && r.IsSignature(h.Name)
	})
	rec.Headers = rec.Headers[:min(len(rec.Headers), store.MaxHeaders)]
	return rec
}
