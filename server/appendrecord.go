package server

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// @Summary		Append one record
// @ID				appendOneRecord
// @Description	Appends the body as the value of one record: `curl localhost:8080/topics/orders/records -d '{"order":17}'`. JSON is stored as JSON. If the body has no media type, or the default one of curl, it is stored as JSON if it is valid JSON, else as text if it is UTF-8, else as bytes. Any other media type is stored with the record, and so is application/json for JSON that strict parsers refuse. The bytes never change, and the body may be empty.
// @Description	NDJSON (application/x-ndjson, application/jsonl and the like) is stored as one record for each line that is not blank, in one atomic batch under one idempotency key.
// @Description	With idempotencyKeyFrom=each:/id or each:digest, each record has an idempotency key of its own. The records are the lines of NDJSON, JSON lines that are labelled application/json, or the elements of a JSON array; any other JSON is one record. Those whose key is known are left out, and the others are stored as one atomic batch for each partition. This needs the capability record-keys.
// @Description	With keyFrom, each record gets the record key at that place, and goes to the partition of its key. maxBatchBytes applies to the whole request. If the request fails after the records for some partitions were stored, the problem has the outcome unknown, and a retry stores the rest. Older servers ignore the parameter, so check for the capability key-from.
// @Description	With missingKey=store, a record without a usable idempotency key is stored too, and so is a line of NDJSON that is not JSON. Its key is made of the request's digest and its position, so only an identical request counts as a retry.
// @Description	With idempotencyKeyFrom, parameters that the sender adds are ignored, and a GET or HEAD of the same URL is answered with 200 and no records.
// @Description	The partition is that in the query. If there is none, it is chosen by the record's key, or else by the Idempotency-Key; records with neither are distributed round-robin.
// @Description	Clients that cannot set an Authorization header, such as webhooks, can send the token as the password of HTTP Basic.
// @Accept			json,*/*
// @Param			partition	query		int								false	"The partition. Default: chosen by the key as in Kafka, or round-robin"	minimum(0)	maximum(1023)
// @Param			key			query		string							false	"The record's key"
// @Param			keyFrom		query		string							false	"Where to find the record key, such as body:/customer; with each:, in each record. A record that has nothing or null there gets no key. It cannot be combined with key or partition, and several records need each:"
// @Param			headers		query		string							false	"Names of request headers to store with the record, separated by commas. A name that ends in * is a prefix, which never matches credentials"
// @Param			idempotencyKeyFrom	query	string						false	"Where to find the idempotency key: header:{name}, body:{JSON pointer}, form:{field}, or digest, with which two equal bodies are one. For each record: each:{JSON pointer} or each:digest. Repeat it for an idempotency key of several parts"
// @Param			missingKey	query		string	false	"What becomes of a record without a usable idempotency key: refuse refuses the whole request, and store stores the record. It needs idempotencyKeyFrom"	Enums(refuse, store)	default(refuse)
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
	if q.keyForEach() {
		return s.appendEach(x, r, st, q)
	}
	u, withoutKey, err := s.decodeRecord(x, r, st, &q)
	if err != nil && problem.CodeOf(err) != store.CodeTooLarge { // an unknown topic or partition takes precedence
		return err
	}
	p := q.target(x)
	t, unknown := s.destination(r.Context(), st, p)
	if err := cmp.Or(unknown, err); err != nil {
		return err
	}
	if u.Appends[0].Batch.Count == 0 { // NDJSON without lines, with which shippers test a URL
		if q.close {
			if err := s.closeWithoutRecords(r.Context(), x, st, p); err != nil {
				return err
			}
		}
		return x.JSON(http.StatusOK, noRecords(p, &codec.Bulk{WithoutKey: withoutKey}))
	}
	if p.Number < 0 {
		p.Number = s.choosePartition(&t, q.key, u.Key)
	}
	u.Principal, u.Appends[0].Partition, u.Appends[0].Close = x.Caller.Name, p, q.close
	ack, err := s.commitAppend(r.Context(), x, st, u)
	if err != nil {
		if _, missing := st.Topic(r.Context(), p.Topic); missing != nil { // it was not created after all, or has just gone
			s.roundRobin.Delete(p.Topic)
		}
		return err
	}
	return writeAck(x, &ack, codec.AppendRecordAck(x.Scratch[:0], p, &ack, recordCount(&u.Appends[0], &ack), withoutKey))
}

// recordType returns the type of a body that has the values of records.
func recordType(h http.Header) (place.Type, error) {
	t, err := bodyType(h)
	if err == nil && t.Media == batch.ContentType {
		err = problem.New(problem.CodeUnsupportedMediaType, t.Media+" holds several records; send it to /topics/{topic}/partitions/{partition}/batches")
	}
	return t, err
}

// decodeRecord turns the body into a unit of one append, with its idempotency key. The batch may be empty. If the record
// key is at keyFrom, it sets q.key. withoutKey is as in the answer.
func (s *Server) decodeRecord(x *request.Exchange, r *http.Request, st store.Engine, q *recordQuery) (u store.Unit, withoutKey *int64, err error) {
	u.Appends = make([]store.Append, 1)
	t, err := recordType(r.Header)
	if err != nil {
		return u, nil, err
	}
	if q.missing.Store {
		withoutKey = new(int64)
	}
	err = x.Decode(func(body []byte) error {
		if err := q.findRecordKey(r.Header, body, t); err != nil {
			return err
		}
		rec := q.record()
		codec.SetKey(&rec, q.key)
		if each := rec.PayloadBytes(); each > 0 && t.Media == codec.MediaNDJSON {
			lines := int(codec.CountLines(body))
			if err := s.reserveForRecords(r.Context(), x, len(body)+each*lines, headerFraming*len(rec.Headers)*lines); err != nil {
				return err
			}
		}
		b, refusal := codec.BodyBatch(body, t, rec, q.missing)
		if u.Appends[0].Batch = b; b.Count == 0 {
			return refusal
		}
		if len(q.idFrom) > 1 {
			if err := s.checkBeforeSearching(r.Context(), st, q.target(x), b.PayloadBytes); err != nil {
				return cmp.Or(refusal, err)
			}
		}
		key, substituted, err := q.idempotencyKey(r, body, b.Count > 1)
		if u.Key = key; substituted {
			*withoutKey = int64(b.Count)
		}
		return cmp.Or(err, refusal)
	})
	return u, withoutKey, err
}

// checkBeforeSearching fails if the topic will refuse a payload for its size. That spares reading a large body once for each
// part of its idempotency key. In a cluster, only the brokers know the limit for certain.
func (s *Server) checkBeforeSearching(ctx context.Context, st store.Engine, p store.Partition, payload int) error {
	if _, clustered := store.As[store.Clustered](st); clustered {
		return nil
	}
	t, err := s.destination(ctx, st, p)
	if err != nil {
		return err
	}
	return checkPayload(ctx, st, &t, payload)
}

// findRecordKey sets q.key to the record key at keyFrom, if the query has that parameter and the request has the place.
func (q *recordQuery) findRecordKey(h http.Header, body []byte, t place.Type) error {
	if q.keyFrom == nil {
		return nil
	}
	if t.Media == codec.MediaNDJSON && codec.CountLines(body) > 1 {
		return problem.Malformed("keyFrom", "needs an idempotency key for each line, such as "+keySourceName+"=each:/id, "+
			"because the lines may go to different partitions and are then not stored as one batch")
	}
	key, err := q.keyFrom.RecordKey(h, body)
	if detail := q.unusableKey(err); detail != "" {
		return problem.Malformed("keyFrom", "finds no usable record key: "+detail)
	}
	q.key = bytes.Clone(key) // the body's memory is reused
	return nil
}

// idempotencyKey returns the idempotency key of the request; nil: none. It reports whether that is a substitute for one
// that the request should have had.
func (q *recordQuery) idempotencyKey(r *http.Request, body []byte, severalLines bool) (_ *store.Key, substituted bool, err error) {
	switch {
	case len(q.idFrom) == 0:
		key, err := requestKey(r)
		return key, false, err
	case severalLines && slices.ContainsFunc(q.idFrom, func(p place.Place) bool { return p.Kind == place.Body }):
		return nil, false, problem.Malformed(keySourceName, "cannot be in the body when the body has several lines, because they would share one idempotency key; "+
			"use each:/POINTER to give each line its own key, or use digest or a header to have one key for all lines")
	}
	return keyAt(q.idFrom, r.Header, body, q.missing)
}

// destination returns the topic of a partition, or the one that an append would create. It fails if that lacks the
// partition, whose number may be −1 for any.
func (s *Server) destination(ctx context.Context, st store.Engine, p store.Partition) (store.Topic, error) {
	t, err := st.Topic(ctx, p.Topic)
	if store.CodeOf(err) == store.CodeUnknownTopic && s.autoPartitions(p.Topic) > 0 {
		t, err = store.Topic{Name: p.Topic, Partitions: s.autoPartitions(p.Topic), Config: s.defaultsFor(st, p.Topic)}, nil
	}
	if err == nil && p.Number >= t.Partitions {
		err = store.UnknownPartition(p, t.Partitions)
	}
	return t, err
}

// choosePartition returns the partition for a record key, or else for an idempotency key; with neither, round-robin.
func (s *Server) choosePartition(t *store.Topic, recordKey []byte, key *store.Key) int {
	switch {
	case recordKey != nil:
		return batch.KeyPartition(recordKey, t.Partitions)
	case key != nil:
		return batch.KeyPartition([]byte(key.Text), t.Partitions)
	}
	return s.roundRobin.next(t.Name, t.Partitions)
}
