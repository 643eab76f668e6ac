package webhook

import (
	"context"
	"hash/maphash"
	"net/http"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/internal/event"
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
		err = store.Errorf(store.CodeNotReady, "the server's secret key cannot decrypt the secrets of this source; start the server with the right --secret-key-file, or set the source again")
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
		return nil, store.Errorf(problem.CodeMethodNotAllowed, "this GET is signed like an event, but only a POST is stored; set the sender's method to POST")
	}
	if reply := r.Greet(&req); reply != nil {
		return reply, nil
	}
	return &signature.Reply{Status: http.StatusOK}, nil
}

// Delivery is a POST that was found in order.
type Delivery struct {
	// Events has the units that store each event once. It has none if the request is a handshake, or an empty list of events.
	Events codec.Bulk
	// Unit is the only unit of Events, or has no appends if there is none. Only [Hook.Receive] sets it.
	Unit store.Unit
	// Reply is the answer, after the units are committed. Nil: the sender takes the usual answer to an append.
	Reply *signature.Reply

	hashes []uint64 // of the bytes of each event, for [Hook.Repeated]
}

// Repeated records that all events of a delivery were stored before.
func (h *Hook) Repeated(d *Delivery) {
	for i, hash := range d.hashes {
		if key := d.Events.Units[0].Key; key != nil {
			h.repeatedID(key.Text, hash)
		} else {
			h.repeatedID(d.Events.Keys[i], hash)
		}
	}
}

// Accept verifies a POST, and says what to store and what to answer. It stores nothing itself. A list of events can take
// many times the memory of its body, so Accept calls reserve with the number of bytes before it makes their records.
func (h *Hook) Accept(req signature.Request, reserve func(bytes int) error) (Delivery, error) {
	return h.accept(&req, reserve, h.source.reader.keyFrom != nil)
}

// Receive is [Hook.Accept] for a caller that commits a single unit.
//
// Deprecated: It puts all events of a request into the partition of the first, whatever their record keys. Use Accept.
func (h *Hook) Receive(req signature.Request) (Delivery, error) {
	d, err := h.accept(&req, func(int) error { return nil }, false)
	if len(d.Events.Units) > 0 {
		d.Unit = d.Events.Units[0]
	}
	return d, err
}

// accept is Accept. spread sends each event to the partition of its own record key.
func (h *Hook) accept(req *signature.Request, reserve func(bytes int) error, spread bool) (Delivery, error) {
	r := h.source.reader
	req.Header = r.Normalize(req.Header)
	if reply := r.Greet(req); reply != nil {
		return Delivery{Reply: reply}, nil
	}
	if err := r.Verify(req, h.service.o.Now()); err != nil {
		return Delivery{}, &store.Error{Code: store.CodeBadSignature, Detail: err.Error()}
	}
	if reply := r.Confirm(req); reply != nil {
		return Delivery{Reply: reply}, nil
	}
	if r.splits() {
		return h.acceptEach(req, reserve, spread)
	}
	return h.acceptOne(req)
}

// acceptOne is accept for a verified request that is one event.
func (h *Hook) acceptOne(req *signature.Request) (Delivery, error) {
	r := h.source.reader
	id, origin, err := r.eventID(req)
	if err != nil {
		return Delivery{}, err
	}
	var key []byte
	if r.keyFrom != nil {
		key, _ = r.keyFrom.RecordKey(req.Header, req.Body)
	}
	rec := batch.Record{Timestamp: batch.NoTimestamp, Headers: r.keptHeaders(req.Header)}
	codec.SetKey(&rec, keyOrID(key, id))
	setBody(&rec, req)
	if origin == senderWrote {
		rec.Headers = append(rec.Headers, event.NewMarker(h.topic.Name).Header(id))
	}
	var builder batch.Builder
	builder.Add(&rec)
	b := builder.Encode() // without a digest: payloads are not compared
	countOnlyBody(&b, req.Body)
	d := Delivery{Reply: r.Receipt, hashes: []uint64{maphash.Bytes(bodySeed, req.Body)}}
	d.Events.Units = []store.Unit{{
		Principal: Principal(h.topic.Name),
		Key:       &store.Key{Text: id, AnyPayload: true, AtLeast: keepIDs},
		Appends:   []store.Append{{Partition: h.partitionOf(rec.Key), Batch: b}},
	}}
	if r.missing.Store {
		if d.Events.WithoutKey = new(int64); origin == substituted {
			*d.Events.WithoutKey = 1
		}
	}
	return d, nil
}

// idOrigin says where the id of an event comes from.
type idOrigin int

const (
	senderWrote idOrigin = iota // the sender has written it
	fromDigest                  // it is the digest of the event
	substituted                 // the event has no usable id, and the source stores it all the same
)

// eventID returns the id of a request that is one event.
func (r *reader) eventID(req *signature.Request) (id string, _ idOrigin, err error) {
	var finder place.KeyFinder
	for i, at := range r.idFrom {
		if finder, err = place.NewKeyFinder(r.idFrom[i:i+1], req.Header, req.Body); err != nil {
			return "", 0, err
		}
		switch id, err = finder.Key(req.Body); {
		case err != nil:
		case at.IsDigest():
			return id, fromDigest, nil
		default:
			return id, senderWrote, nil
		}
	}
	if r.missing.Store {
		return finder.Substitute(0), substituted, nil
	}
	return "", 0, store.Errorf(problem.CodeMalformed, "the signature is right, but there is no event id: %v; %s", err, r.missing.WayOut)
}

// keyOrID returns the record key of an event: the one that was found at keyFrom, or else its id.
func keyOrID(found []byte, id string) []byte {
	if len(found) > 0 {
		return found
	}
	return []byte(id)
}

func (h *Hook) partitionOf(recordKey []byte) store.Partition {
	return store.Partition{Topic: h.topic.Name, Number: batch.KeyPartition(recordKey, h.topic.Partitions)}
}

// countOnlyBody makes the topic's maxBatchBytes apply to the body of a webhook, and not to the record keys and headers
// that were added to it. A sender cannot know about those, and would lose the event.
func countOnlyBody(b *batch.Batch, body []byte) {
	b.PayloadBytes, b.LargestRecord = len(body), len(body)
}

// setBody makes the body of a request the value of a record. A media type that a record cannot have is left out, because
// a sender cannot mend its request.
func setBody(rec *batch.Record, req *signature.Request) {
	if rec.Value = req.Body; rec.Value == nil {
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
}

// keptHeaders returns the headers of a request that its records get. Those that would make a record invalid are left out,
// and there is always room for the event's header, which the sender must not supply itself.
func (r *reader) keptHeaders(header http.Header) []batch.Header {
	kept := slices.DeleteFunc(place.Headers(r.keep, header), func(h batch.Header) bool {
		return len(h.Name) > store.MaxHeaderName || len(h.Value) > store.MaxHeaderValue || h.Name == event.HeaderName ||
			len(r.keep) > len(r.Kept) && r.IsSignature(h.Name)
	})
	return kept[:min(len(kept), store.MaxHeaders-1)]
}
