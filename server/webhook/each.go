package webhook

import (
	"hash/maphash"
	"slices"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// mostRepeatedHeaders limits the bytes of the kept headers of all events of a request together. Beyond it, only the
// first event has them. Otherwise a small request with many events could take gigabytes.
const mostRepeatedHeaders = 4 << 20

// splits reports whether a request of the source may have several events, each with an id of its own.
func (r *reader) splits() bool { return r.idFrom[0].Kind == place.Each }

// checkSplitting fails if a source would split its requests, and the engine cannot store that. Otherwise its sender
// would be the first to find out, and lose its events.
func (s *Service) checkSplitting(in *openapi.SourceSettings) error {
	if p, _ := place.Parse(in.IdempotencyKeyFrom); p.Kind == place.Each && !slices.Contains(store.Capabilities(s.engine), "record-keys") {
		return store.Errorf(store.CodeUnsupported, "this server's storage engine has no idempotency keys for single records, which %s needs", p)
	}
	return nil
}

// receiveEach is Receive for a verified request of a source that splits. The unit has no appends if there is no event.
// All events go to the partition of the first.
func (h *Hook) receiveEach(req *signature.Request) (Delivery, error) {
	r := h.source.reader
	t, _ := place.ParseType(req.Header.Get("Content-Type"))
	if t.Media != place.MediaNDJSON {
		t = place.Type{Field: place.MediaJSON, Media: place.MediaJSON} // anything else is refused
	}
	events, err := codec.SplitKeyed(req.Body, t, func(event []byte) (string, error) { return place.Key(r.idFrom, req.Header, event) })
	if err != nil || len(events.Keys) == 0 {
		return Delivery{Reply: r.Receipt}, err
	}
	first := r.record(&signature.Request{Header: req.Header, Body: events.Values[0]}, events.Keys[0])
	headersOnly := batch.Record{Headers: first.Headers}
	repeatHeaders := headersOnly.PayloadBytes()*len(events.Keys) <= mostRepeatedHeaders
	hashes := make([]uint64, len(events.Keys))
	b, err := events.Batch(func(i int, rec *batch.Record) {
		hashes[i] = maphash.Bytes(bodySeed, events.Values[i])
		rec.Key, rec.KeyForm, rec.Headers = r.recordKey(req.Header, events.Values[i], events.Keys[i]), batch.FormBytes, nil
		if utf8.Valid(rec.Key) {
			rec.KeyForm = batch.FormText
		}
		if i == 0 || repeatHeaders {
			rec.Headers = first.Headers
		}
	})
	b.PayloadBytes, b.LargestRecord = len(req.Body), len(req.Body) // the limit is about the body, as for a single event
	partition := store.Partition{Topic: h.topic.Name, Number: batch.KeyPartition(first.Key, h.topic.Partitions)}
	return Delivery{Reply: r.Receipt, eventHashes: hashes, Unit: store.Unit{
		Principal:  Principal(h.topic.Name),
		RecordKeys: &store.RecordKeys{Texts: events.Keys, AtLeast: keepIDs},
		Appends:    []store.Append{{Partition: partition, Batch: b}},
	}}, err
}
