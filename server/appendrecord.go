package server

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// @Summary		Append one record
// @ID				appendOneRecord
// @Description	Appends the body as the value of one record: `curl localhost:8080/topics/orders/records -d '{"order":17}'`. JSON is stored as JSON. If the body has no media type, or the default one of curl, it is stored as JSON if it is valid JSON, else as text if it is UTF-8, else as bytes. Any other media type is stored with the record.
// @Description	The partition is that in the query. If there is none, it is chosen by the record's key, or else by the Idempotency-Key; records with neither are distributed round-robin.
// @Description	Clients that cannot set an Authorization header, such as webhooks, can send the token as the password of HTTP Basic.
// @Accept			json,*/*
// @Param			partition	query		int								false	"The partition. Default: chosen by the key as in Kafka, or round-robin"	minimum(0)	maximum(1023)
// @Param			key			query		string							false	"The record's key"
// @Param			headers		query		string							false	"Names of request headers to store with the record, separated by commas"
// @Param			idempotencyKeyFrom	query	string						false	"Where to find the idempotency key of a webhook: header:{name} or body:{JSON pointer}"
// @Param			Idempotency-Key	header	string							false	"Makes retries safe"	minLength(1)	maxLength(257)
// @Param			body		body		object							true	"The value"
// @Success		200			{object}	openapi.AppendRecordResponse	"The append is stored, now or before"
// @Header			200			{string}	Idempotent-Replayed				"true for a duplicate"
// @Failure	default	{object}	openapi.Problem	"idempotence-required, unknown-partition, topic-deleting, invalid-argument, key-reused, overloaded, commit-timeout"
// @Router			/topics/{topic}/records [post]
func (s *Server) appendRecord(x *exchange, r *http.Request, st store.Engine) error {
	if s.draining.Err() != nil {
		return shuttingDown()
	}
	q, err := parseRecordQuery(r)
	if err != nil {
		return err
	}
	b, key, err := s.decodeRecord(r, &q)
	if err != nil && codeOf(err) != store.CodeTooLarge { // which comes after topic and partition
		return err
	}
	p := store.Partition{Topic: x.partition.Topic, Number: int(q.partition)}
	t, unknown := st.Topic(r.Context(), p.Topic)
	if store.CodeOf(unknown) == store.CodeUnknownTopic && s.options.AutoCreateTopics > 0 && store.ValidTopicName(p.Topic) {
		t.Partitions, unknown = s.options.AutoCreateTopics, nil
	}
	if unknown == nil && p.Number >= t.Partitions {
		unknown = store.UnknownPartition(p, t.Partitions)
	}
	if err := cmp.Or(unknown, err); err != nil {
		return err
	}
	if p.Number < 0 {
		if q.key == nil && key != nil {
			q.key = []byte(key.Text)
		}
		p.Number = s.choosePartition(p.Topic, t.Partitions, q.key)
	}
	ack, err := s.commitAppend(r.Context(), x, st, store.Unit{
		Principal: x.caller.Name, Key: key, Appends: []store.Append{{Partition: p, Batch: b}},
	})
	if err != nil {
		if _, missing := st.Topic(r.Context(), p.Topic); missing != nil { // it was not created after all, or has just gone
			s.turns.Delete(p.Topic)
		}
		return err
	}
	if ack.Duplicate {
		x.Header()["Idempotent-Replayed"] = valueTrue
	}
	out := appendBody(p, &ack)
	return writeJSON(x, http.StatusOK, openapi.AppendRecordResponse{
		Topic: out.Topic, Partition: out.Partition, Offset: out.BaseOffset,
		Duplicate: out.Duplicate, AppendedAt: out.AppendedAt, KeyExpiresAt: out.KeyExpiresAt,
	})
}

// recordQuery holds the query parameters of an append of one record.
type recordQuery struct {
	partition int64  // −1: chosen by the key
	key       []byte // nil: none
	headers   []batch.Header
	keyFrom   keySource
}

func parseRecordQuery(r *http.Request) (recordQuery, error) {
	q := parseQuery(r.URL.RawQuery)
	out := recordQuery{partition: q.integer("partition", -1, 0, sequence.Max), keyFrom: q.keySource()}
	if key, ok := q.text("key"); ok {
		out.key = []byte(key)
	}
	names, _ := q.text("headers")
	for name := range strings.SplitSeq(names, ",") {
		if len(out.headers) > store.MaxHeaders { // which check refuses; the rest would only use memory
			break
		}
		if name = strings.TrimSpace(name); isSecret(name) {
			q.fault("headers", name+" holds credentials and is never kept")
		}
		if slices.ContainsFunc(out.headers, func(h batch.Header) bool { return strings.EqualFold(h.Name, name) }) {
			continue // or a short request could store a long field many times
		}
		for _, v := range r.Header.Values(name) {
			out.headers = append(out.headers, batch.Header{Name: name, Value: strings.ToValidUTF8(v, "\ufffd")})
		}
	}
	q.noIdentity(r, "concerns one partition; send it to /topics/{topic}/partitions/{partition}/batches")
	if _, ok := r.Header[headerRecordKey]; ok {
		q.fault(headerRecordKey, "is the query parameter key here")
	}
	return out, q.done()
}

func isSecret(header string) bool {
	return slices.Contains([]string{"Authorization", "Proxy-Authorization", "Cookie"}, http.CanonicalHeaderKey(header))
}

// decodeRecord turns the body into a batch, and finds the idempotency key.
func (s *Server) decodeRecord(r *http.Request, q *recordQuery) (b batch.Batch, key *store.Key, err error) {
	media, field, err := appendMedia(r)
	if err != nil {
		return b, nil, err
	}
	if media == mediaNDJSON || media == batch.ContentType {
		return b, nil, &problem{code: codeUnsupportedMediaType, detail: media + " holds several records; send it to /topics/{topic}/partitions/{partition}/batches"}
	}
	defer endTurn(r)
	d, err := s.newDecoder(r)
	if err != nil {
		return b, nil, err
	}
	defer d.release()
	rec := batch.Record{Timestamp: batch.NoTimestamp, Key: q.key, KeyForm: batch.FormText}
	if err := recordValue(&rec, media, field, d.body); err != nil {
		return b, nil, err
	}
	if q.keyFrom.given {
		key, err = q.keyFrom.key(r, d.body)
	} else {
		key, err = requestKey(r)
	}
	if err != nil {
		return b, nil, err
	}
	rec.Headers = q.headers
	d.limiter.record(&rec, nameIn("key"))
	if err := d.limiter.err(); err != nil {
		return b, nil, err
	}
	rec.Headers = nil
	d.builder.Add(&rec)
	b = d.builder.Build()
	if len(q.headers) > 0 {
		payload := b.Digest // without the headers, which may change between attempts
		rec.Headers = q.headers
		d.builder.Reset()
		d.builder.Add(&rec)
		b = d.builder.Build()
		b.Digest = payload
	}
	return b, key, nil
}

// recordValue sets the value of a record, in the form that belongs to the media type.
func recordValue(rec *batch.Record, media, field string, body []byte) error {
	if len(body) == 0 {
		return emptyBody()
	}
	rec.Value = body
	switch media {
	case mediaJSON:
		rec.ValueForm = batch.FormJSON
		dec := jsontext.NewDecoder(bytes.NewBuffer(body), optionsFor(body)...)
		if _, err := dec.ReadValue(); err != nil {
			return jsonProblem("", err)
		}
		return atEnd(nil, dec, body)
	case "", mediaForm:
		switch {
		case validJSON(body):
			rec.ValueForm = batch.FormJSON
		case utf8.Valid(body):
			rec.ValueForm = batch.FormText
		default:
			rec.ValueForm = batch.FormBytes
		}
	default:
		rec.ValueForm, rec.ContentType = batch.FormRaw, field
	}
	return nil
}

// choosePartition returns the partition for a key; without a key, the next in turn.
func (s *Server) choosePartition(topic string, n int, key []byte) int {
	if key != nil {
		return batch.KeyPartition(key, n)
	}
	turn, ok := s.turns.Load(topic)
	if !ok {
		turn, _ = s.turns.LoadOrStore(topic, new(atomic.Uint64))
	}
	return int((turn.(*atomic.Uint64).Add(1) - 1) % uint64(n)) //nolint:errcheck,forcetypeassert // nothing else is put there
}
