package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// @Summary		Append one record
// @ID				appendOneRecord
// @Description	Appends the body as the value of one record: `curl localhost:8080/topics/orders/records -d '{"order":17}'`. JSON is stored as JSON. If the body has no media type, or the default one of curl, it is stored as JSON if it is valid JSON, else as text if it is UTF-8, else as bytes. Any other media type is stored with the record, and so is application/json for JSON that strict parsers refuse. The bytes never change, and the body may be empty.
// @Description	NDJSON (application/x-ndjson, application/jsonl and the like) is stored as one record for each line that is not blank, in one atomic batch under one idempotency key.
// @Description	With idempotencyKeyFrom=each:/id or each:digest, each record has an idempotency key of its own. The records are the lines of NDJSON or the elements of a JSON array; any other JSON is one record. Those whose key is known are left out, and the others are stored as one atomic batch. This needs the capability record-keys.
// @Description	With idempotencyKeyFrom, parameters that the sender adds are ignored, and a GET or HEAD of the same URL is answered with 200 and no records.
// @Description	The partition is that in the query. If there is none, it is chosen by the record's key, or else by the Idempotency-Key; records with neither are distributed round-robin.
// @Description	Clients that cannot set an Authorization header, such as webhooks, can send the token as the password of HTTP Basic.
// @Accept			json,*/*
// @Param			partition	query		int								false	"The partition. Default: chosen by the key as in Kafka, or round-robin"	minimum(0)	maximum(1023)
// @Param			key			query		string							false	"The record's key"
// @Param			headers		query		string							false	"Names of request headers to store with the record, separated by commas. A name that ends in * is a prefix, which never matches credentials"
// @Param			idempotencyKeyFrom	query	string						false	"Where to find the idempotency key: header:{name}, body:{JSON pointer}, form:{field}, or digest, with which two equal bodies are one. For each record: each:{JSON pointer} or each:digest. Repeat it for an idempotency key of several parts"
// @Param			close		query		bool	false	"true: also close the topic, in the same step. This needs the scope admin, except under a stream prefix. Ignored beside idempotencyKeyFrom"	default(false)
// @Param			Idempotency-Key	header	string							false	"Any text; makes retries safe"	minLength(1)	maxLength(257)
// @Param			body		body		object							false	"The value"
// @Success		200			{object}	openapi.AppendRecordResponse	"The append is stored, now or before"
// @Header			200			{string}	Idempotent-Replayed				"true for a duplicate"
// @Failure	default	{object}	openapi.Problem	"idempotence-required, unknown-partition, topic-deleting, topic-closed, invalid-argument, key-reused, unsupported, overloaded, commit-timeout"
// @Router			/topics/{topic}/records [post]
func (s *Server) appendRecord(x *request.Exchange, r *http.Request, st store.Engine) error {
	if s.draining.Err() != nil {
		return problem.Draining()
	}
	q, err := parseRecordQuery(r, st)
	if err != nil {
		return err
	}
	u, err := s.decodeRecord(x, r, &q)
	if err != nil && problem.CodeOf(err) != store.CodeTooLarge { // which comes after topic and partition
		return err
	}
	p := store.Partition{Topic: x.Partition.Topic, Number: int(q.partition)}
	partitions, unknown := s.partitionsFor(r.Context(), st, p.Topic)
	if unknown == nil && p.Number >= partitions {
		unknown = store.UnknownPartition(p, partitions)
	}
	if err := cmp.Or(unknown, err); err != nil {
		return err
	}
	if u.Appends[0].Batch.Count == 0 { // NDJSON without lines, with which shippers test a URL
		if q.close {
			if err := s.closeWithoutRecords(r.Context(), x, st, p); err != nil {
				return err
			}
		}
		return x.JSON(http.StatusOK, noRecords(p, q.keyForEach()))
	}
	if p.Number < 0 {
		p.Number = s.choosePartition(p.Topic, partitions, q.partitionKey(&u))
	}
	u.Principal, u.Appends[0].Partition, u.Appends[0].Close = x.Caller.Name, p, q.close
	ack, err := s.commitAppend(r.Context(), x, st, u)
	if err != nil {
		if _, missing := st.Topic(r.Context(), p.Topic); missing != nil { // it was not created after all, or has just gone
			s.roundRobin.Delete(p.Topic)
		}
		return err
	}
	if ack.Duplicate {
		x.Header()["Idempotent-Replayed"] = valueTrue
	}
	return x.JSON(http.StatusOK, recordAnswer(&u, &ack))
}

// recordQuery holds the query parameters of an append of one record.
type recordQuery struct {
	partition int64  // −1: chosen by the key
	key       []byte // nil: none
	headers   []batch.Header
	keyFrom   []place.Place
	close     bool
}

func parseRecordQuery(r *http.Request, st store.Engine) (recordQuery, error) {
	raw := r.URL.RawQuery
	if hasKeySource(r) { // senders add parameters of their own
		raw = onlyParams(raw, keySourceName, "partition", "key", "headers")
	}
	q := parseQuery(raw, keySourceName, "headers")
	out := recordQuery{partition: q.integer("partition", -1, 0, sequence.Max), keyFrom: q.keySource(), close: q.boolean("close")}
	if key, ok := q.text("key"); ok {
		out.key = []byte(key)
	}
	out.headers = place.Headers(q.headerPatterns(), r.Header)
	q.noIdentity(r, "concerns one partition; send it to /topics/{topic}/partitions/{partition}/batches")
	if _, ok := r.Header[codec.HeaderRecordKey]; ok {
		q.fault(codec.HeaderRecordKey, "is the query parameter key here")
	}
	err := q.done()
	if err == nil && out.keyForEach() {
		err = needsRecordKeys(st)
	}
	return out, err
}

// partitionKey returns what chooses the partition of a unit: the record key, or else the first idempotency key. nil: none.
func (q *recordQuery) partitionKey(u *store.Unit) []byte {
	switch {
	case q.key != nil:
		return q.key
	case u.Key != nil:
		return []byte(u.Key.Text)
	case u.RecordKeys != nil:
		return []byte(u.RecordKeys.Texts[0])
	}
	return nil
}

// headerPatterns takes the parameter headers.
func (q *query) headerPatterns() []string {
	patterns := strings.FieldsFunc(strings.Join(q.texts("headers"), ","), func(c rune) bool { return c == ',' || c == ' ' || c == '\t' })
	for _, pattern := range patterns {
		if err := place.CheckPattern(pattern); err != nil {
			q.fault("headers", err.Error())
			return nil
		}
	}
	return patterns
}

// decodeRecord turns the body into a unit of one append, with its idempotency keys. The batch may be empty.
func (s *Server) decodeRecord(x *request.Exchange, r *http.Request, q *recordQuery) (store.Unit, error) {
	u := store.Unit{Appends: make([]store.Append, 1)}
	b := &u.Appends[0].Batch
	t, err := bodyType(r.Header)
	if err != nil {
		return u, err
	}
	if t.Media == batch.ContentType {
		return u, problem.New(problem.CodeUnsupportedMediaType, t.Media+" holds several records; send it to /topics/{topic}/partitions/{partition}/batches")
	}
	rec := batch.Record{Timestamp: batch.NoTimestamp, Key: q.key, KeyForm: batch.FormText, Headers: q.headers}
	if q.keyForEach() {
		*b, u.RecordKeys, err = s.decodeEach(x, r, q.keyFrom, t, &rec)
		return u, err
	}
	err = x.Decode(func(body []byte) (err error) {
		if each := rec.PayloadBytes(); each > 0 && t.Media == codec.MediaNDJSON {
			size := int64(len(body)) + int64(each)*codec.CountLines(body)
			if err := x.Expand(r.Context(), size, "with the record key and headers of each line"); err != nil {
				return err
			}
		}
		var refusal error
		if *b, refusal = codec.BodyBatch(body, t, rec); b.Count == 0 {
			return refusal
		}
		u.Key, err = q.idempotencyKey(r, body, b.Count > 1)
		return cmp.Or(err, refusal)
	})
	return u, err
}

// idempotencyKey returns the idempotency key of the request; nil: none.
func (q *recordQuery) idempotencyKey(r *http.Request, body []byte, severalLines bool) (*store.Key, error) {
	switch {
	case len(q.keyFrom) == 0:
		return requestKey(r)
	case severalLines && slices.ContainsFunc(q.keyFrom, func(p place.Place) bool { return p.Kind == place.Body }):
		return nil, problem.Malformed(keySourceName, "cannot be in the body if that has several lines, which share one idempotency key; use each: for a key in each line, or digest or a header for all")
	}
	return keyAt(q.keyFrom, r.Header, body)
}

// handshake answers the GET or HEAD with which a sender tests the URL that it is going to post to.
func (s *Server) handshake(x *request.Exchange, r *http.Request, st store.Engine) error {
	if _, err := parseRecordQuery(r, st); err != nil {
		return err
	}
	if _, err := s.partitionsFor(r.Context(), st, x.Partition.Topic); err != nil {
		return err
	}
	x.Header()["Cache-Control"] = request.NoStore
	return x.JSON(http.StatusOK, openapi.TopicRecordList{Records: []openapi.TopicRecord{}, EndOfTopic: true})
}

// partitionsFor returns the number of partitions that a topic has, or would have if an append created it.
func (s *Server) partitionsFor(ctx context.Context, st store.Engine, topic string) (int, error) {
	t, err := st.Topic(ctx, topic)
	if store.CodeOf(err) == store.CodeUnknownTopic && s.autoPartitions(topic) > 0 {
		return s.autoPartitions(topic), nil
	}
	return t.Partitions, err
}

// choosePartition returns the partition for a key; without a key, round-robin.
func (s *Server) choosePartition(topic string, n int, key []byte) int {
	if key != nil {
		return batch.KeyPartition(key, n)
	}
	return s.roundRobin.next(topic, n)
}
