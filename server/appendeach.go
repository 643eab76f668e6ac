package server

import (
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// keyForEach reports whether the query gives each record an idempotency key of its own.
func (q *recordQuery) keyForEach() bool {
	return slices.ContainsFunc(q.keyFrom, func(p place.Place) bool { return p.Kind == place.Each })
}

// needsRecordKeys fails unless the engine can give each record an idempotency key.
func needsRecordKeys(st store.Engine) error {
	if units, ok := store.As[store.Units](st); ok && slices.Contains(units.UnitParts(), "record-keys") {
		return nil
	}
	return problem.New(store.CodeUnsupported,
		"this server's storage engine has no idempotency keys for single records; take one for the whole request, such as "+keySourceName+"=digest")
}

// decodeEach turns the body into a batch, which may be empty, and finds the idempotency key of each record. All records
// have the record key and the headers of like.
func (s *Server) decodeEach(x *request.Exchange, r *http.Request, from []place.Place, t place.Type, like *batch.Record) (b batch.Batch, keys *store.RecordKeys, err error) {
	err = x.Decode(func(body []byte) error {
		records, err := codec.SplitKeyed(body, t, func(record []byte) (string, error) { return place.Key(from, r.Header, record) })
		if err != nil || len(records.Keys) == 0 {
			return err
		}
		// The keys take memory, but do not make a body too large.
		size := int64(len(body) + like.PayloadBytes()*len(records.Keys))
		size = max(size, min(size+codec.KeysMemory(records.Keys), s.options.MaxBodyBytes))
		if err := x.Expand(r.Context(), size, "with the record key and headers of each record"); err != nil {
			return err
		}
		keys = &store.RecordKeys{Texts: records.Keys}
		b, err = records.Batch(func(_ int, rec *batch.Record) {
			rec.Key, rec.KeyForm, rec.Headers = like.Key, like.KeyForm, like.Headers
		})
		return err
	})
	return b, keys, err
}

// reserveForEvents counts the memory of a webhook that was split into events, which may be many times that of its body.
func (s *Server) reserveForEvents(x *request.Exchange, r *http.Request, u *store.Unit) error {
	if u.RecordKeys == nil {
		return nil
	}
	size := int64(len(u.Appends[0].Batch.Bytes)) + codec.KeysMemory(u.RecordKeys.Texts)
	return x.Expand(r.Context(), min(size, s.options.MaxBodyBytes), "")
}

// noRecords returns the answer to a body without records. The number of the partition may be −1.
func noRecords(p store.Partition, keyForEach bool) openapi.AppendRecordResponse {
	out := openapi.AppendRecordResponse{Topic: p.Topic, Partition: max(p.Number, 0)}
	if keyForEach {
		out.Duplicates = new(int64)
	}
	return out
}

// recordAnswer returns the answer to a unit with one append that a sender has written.
func recordAnswer(u *store.Unit, ack *store.Ack) openapi.AppendRecordResponse {
	a := &u.Appends[0]
	where := appendBody(a.Partition, ack)
	out := openapi.AppendRecordResponse{
		Topic: where.Topic, Partition: where.Partition, Offset: where.BaseOffset, Count: int64(a.Batch.Count),
		Duplicate: where.Duplicate, AppendedAt: where.AppendedAt, KeyExpiresAt: where.KeyExpiresAt,
	}
	switch {
	case u.RecordKeys != nil:
		out.Duplicates = new(int64(ack.DuplicateRecords))
		out.Count -= *out.Duplicates
	case ack.BaseOffset >= 0: // the first attempt may have had other lines
		out.Count = ack.LastOffset - ack.BaseOffset + 1
	}
	return out
}
