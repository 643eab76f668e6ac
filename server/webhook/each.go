package webhook

import (
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// mostRepeated limits the bytes that are copied from the headers of a request into all its events together, as record keys
// and as kept headers. Beyond it, only the first event has the kept headers. Otherwise a small request with many events
// could take gigabytes.
const mostRepeated = 4 << 20

// splits reports whether a request of the source may have several events, each with an id of its own.
func (r *reader) splits() bool { return r.idFrom[0].Kind == place.Each }

// checkSplitting fails if a source would split its requests, and the engine cannot store that. Otherwise its sender
// would be the first to find out, and lose its events.
func (s *Service) checkSplitting(in *openapi.SourceSettings) error {
	if p, _ := place.Parse(in.IdempotencyKeyFrom); p.Kind == place.Each && !slices.Contains(store.Capabilities(s.engine), "record-keys") {
		return store.Errorf(store.CodeUnsupported, "this server's storage engine cannot give each event of a request an id of its own, as %s asks; use digest, which takes the whole request as one event", p)
	}
	return nil
}

// acceptEach is accept for a verified request of a source that splits.
func (h *Hook) acceptEach(req *signature.Request, reserve func(bytes int) error, spread bool) (Delivery, error) {
	r := h.source.reader
	events, err := r.splitEvents(req)
	if err != nil {
		return Delivery{}, err
	}
	keys, keyBytes := r.recordKeys(req.Header, &events)
	repeated, err := h.repeatedKeyBytes(req.Header, len(keys))
	if err != nil {
		return Delivery{}, err
	}
	kept := r.keptHeaders(req.Header)
	keptBytes := (&batch.Record{Headers: kept}).PayloadBytes() + 2*len(kept) // with their lengths
	keepForAll := repeated+keptBytes*len(keys) <= mostRepeated
	if keepForAll {
		keptBytes *= len(keys)
	}
	if err := reserve(len(req.Body) + keyBytes + keptBytes + event.HeaderBytes*len(keys) + events.Memory()); err != nil {
		return Delivery{}, err
	}

	d := Delivery{Reply: r.Receipt, hashes: make([]uint64, len(keys))}
	for i, value := range events.Values {
		d.hashes[i] = maphash.Bytes(bodySeed, value)
	}
	partitionOf := func(i int) store.Partition { return h.partitionOf(keys[i]) }
	if !spread && len(keys) > 0 {
		first := partitionOf(0)
		partitionOf = func(int) store.Partition { return first }
	}
	marker := event.NewMarker(h.topic.Name)
	like := store.Unit{Principal: Principal(h.topic.Name), RecordKeys: &store.RecordKeys{AtLeast: keepIDs}}
	d.Events, err = events.Encode(&like, partitionOf, func(i int, rec *batch.Record) {
		codec.SetKey(rec, keys[i])
		if rec.Headers = rec.Headers[:0]; i == 0 || keepForAll {
			rec.Headers = append(rec.Headers, kept...)
		}
		if !events.Substituted[i] && !r.idFrom[0].IsDigest() {
			rec.Headers = append(rec.Headers, marker.Header(events.Keys[i]))
		}
	})
	for i := range d.Events.Units {
		countOnlyBody(&d.Events.Units[i].Appends[0].Batch, req.Body)
	}
	return d, err
}

// splitEvents finds the events of a request, and their ids. The body must be JSON or NDJSON, however it is labelled.
func (r *reader) splitEvents(req *signature.Request) (codec.KeyedRecords, error) {
	t, _ := place.ParseType(req.Header.Get("Content-Type"))
	if t.Media != place.MediaNDJSON {
		t = place.Type{Field: place.MediaJSON, Media: place.MediaJSON}
	}
	split, err := codec.SplitBody(req.Body, t, r.missing)
	if err != nil {
		return codec.KeyedRecords{}, err
	}
	finder, err := place.NewKeyFinder(r.idFrom, req.Header, req.Body)
	if err != nil {
		return codec.KeyedRecords{}, err
	}
	return split.FindKeys(&finder, r.missing)
}

// recordKeys returns the record key of each event, and their bytes together.
func (r *reader) recordKeys(header http.Header, events *codec.KeyedRecords) (keys [][]byte, bytes int) {
	keys = make([][]byte, len(events.Keys))
	if r.keyFrom != nil {
		find := r.keyFrom.RecordKeys(header)
		for i := range keys {
			keys[i], _ = find(events.JSON(i))
		}
	}
	for i := range keys {
		keys[i] = keyOrID(keys[i], events.Keys[i])
		bytes += len(keys[i])
	}
	return keys, bytes
}

// repeatedKeyBytes returns how many bytes a record key from a header takes in all events of a request together. It fails if
// that is too much: without their key, the events would be missed by a search or an erasure by key.
func (h *Hook) repeatedKeyBytes(header http.Header, events int) (int, error) {
	from := h.source.reader.keyFrom
	if from == nil || from.Kind != place.Header {
		return 0, nil
	}
	key, _ := from.RecordKey(header, nil)
	bytes, most := len(key)*events, max(mostRepeated, h.topic.Config.MaxBatchBytes)
	if int64(bytes) <= most {
		return bytes, nil
	}
	return 0, &store.Error{
		Code: store.CodeTooLarge, Limit: most, Actual: int64(bytes),
		Detail: fmt.Sprintf("the record key in %s takes %d bytes when each of the %d events gets it, and the limit is %d; "+
			"to allow more, raise the topic's maxBatchBytes", from, bytes, events, most),
	}
}
