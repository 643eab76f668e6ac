package server

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// needsRecordKeys fails unless the engine can give each record an idempotency key.
func needsRecordKeys(st store.Engine) error {
	if units, ok := store.As[store.Units](st); ok && slices.Contains(units.UnitParts(), "record-keys") {
		return nil
	}
	return problem.New(store.CodeUnsupported,
		"this server's storage engine cannot give each record an idempotency key; use one key for the whole request, such as "+keySourceName+"=digest")
}

// appendEach is appendRecord for a request in which each record has an idempotency key of its own.
func (s *Server) appendEach(x *request.Exchange, r *http.Request, st store.Engine, q recordQuery) error {
	t, err := recordType(r.Header)
	if err != nil {
		return err
	}
	in := eachAppend{server: s, x: x, engine: st, query: &q, header: r.Header}
	var bulk codec.Bulk
	err = x.Decode(func(body []byte) (err error) { //nolint:contextcheck // it uses the request's context
		bulk, err = in.decode(r.Context(), body, t)
		return err
	})
	if problem.CodeOf(err) == store.CodeTooLarge { // an unknown topic or partition takes precedence
		if _, unknown := s.destination(r.Context(), st, q.target(x)); unknown != nil {
			return unknown
		}
	}
	if err != nil {
		return err
	}
	if len(bulk.Units) == 0 { // shippers test a URL with a body that has no records
		return x.JSON(http.StatusOK, noRecords(q.target(x), &bulk))
	}
	first, err := s.commitAppend(r.Context(), x, st, bulk.Units[0])
	if err != nil {
		return err
	}
	acks, err := s.commitRest(r.Context(), st, bulk.Units, first)
	if err != nil {
		return err
	}
	return writeRecordAnswer(x, bulkAnswer(r.Context(), st, &bulk, acks))
}

// eachAppend decodes the body of one request for [Server.appendEach].
type eachAppend struct {
	server *Server
	x      *request.Exchange
	engine store.Engine
	query  *recordQuery
	header http.Header
}

// decode turns the body into units. A small request can ask for much: its record key and headers are repeated for each
// record, and each record is searched for its keys. So the size is checked before each of these steps.
func (a *eachAppend) decode(ctx context.Context, body []byte, t place.Type) (codec.Bulk, error) {
	q := a.query
	split, err := codec.SplitBody(body, t, q.missing)
	if err != nil {
		return codec.Bulk{}, err
	}
	topic, err := a.server.destination(ctx, a.engine, q.target(a.x))
	if err != nil {
		return codec.Bulk{}, err
	}
	like := q.record()
	payload := split.ValueBytes() + like.PayloadBytes()*len(split.Values)
	if err := checkPayload(ctx, a.engine, &topic, payload); err != nil {
		return codec.Bulk{}, err
	}
	finder, err := place.NewKeyFinder(q.idFrom, a.header, body)
	if err != nil {
		return codec.Bulk{}, err
	}
	records, err := split.FindKeys(&finder, q.missing)
	if err != nil {
		return codec.Bulk{}, err
	}
	keys, keyBytes, err := a.recordKeys(&split)
	payload += keyBytes
	if err == nil {
		err = checkPayload(ctx, a.engine, &topic, payload)
	}
	if err == nil {
		err = a.server.reserveForRecords(ctx, a.x, payload, records.Memory()+headerFraming*len(like.Headers)*len(split.Values))
	}
	if err != nil {
		return codec.Bulk{}, err
	}
	a.x.CountAtLeast(payload)
	unit := store.Unit{Principal: a.x.Caller.Name, RecordKeys: &store.RecordKeys{}}
	return records.Encode(&unit, a.partitioner(&topic, &records, keys), func(i int, rec *batch.Record) {
		if rec.Key, rec.KeyForm, rec.Headers = like.Key, like.KeyForm, like.Headers; keys != nil {
			codec.SetKey(rec, keys[i])
		}
	})
}

// checkPayload fails if the topic would not take the payload of a whole request as one batch. The engine's own check comes
// only after all the work, and sees the records of one partition at a time.
func checkPayload(ctx context.Context, st store.Engine, t *store.Topic, payload int) error {
	refusal := store.CheckSize(t.Config, &batch.Batch{PayloadBytes: payload})
	if refusal == nil {
		return nil
	}
	if err := store.Confirm(ctx, st); err != nil { // a takeover may undo the setting
		return err
	}
	return refusal
}

// recordKeys returns the record key of each record, and their bytes together. It returns nil without keyFrom.
func (a *eachAppend) recordKeys(split *codec.Split) (keys [][]byte, bytes int, _ error) {
	if a.query.keyFrom == nil {
		return nil, 0, nil
	}
	find := a.query.keyFrom.RecordKeys(a.header)
	keys = make([][]byte, len(split.Values))
	for i := range keys {
		key, err := find(split.JSON(i))
		if detail := a.query.unusableKey(err); detail != "" {
			return nil, 0, a.query.missing.Advise(split.Fault(i, "has no usable record key: "+detail))
		}
		keys[i], bytes = key, bytes+len(key)
	}
	return keys, bytes, nil
}

// unusableKey says what is wrong with the value at keyFrom, given the error of looking for it. It returns "" if the record
// is stored all the same, without a record key.
func (q *recordQuery) unusableKey(err error) string {
	e, ok := errors.AsType[*place.Error](err)
	if !ok || e.Absent() || q.missing.Store {
		return ""
	}
	return problem.Shorten(e.Place.String()) + " " + e.Cause
}

// partitioner returns the function that chooses the partition of each record. Records that have no record key of their
// own stay together.
func (a *eachAppend) partitioner(t *store.Topic, records *codec.KeyedRecords, keys [][]byte) func(i int) store.Partition {
	usual := a.query.target(a.x)
	switch {
	case usual.Number >= 0, len(records.Keys) == 0:
	case a.query.key != nil:
		usual.Number = batch.KeyPartition(a.query.key, t.Partitions)
	default:
		usual.Number = batch.KeyPartition([]byte(records.Keys[0]), t.Partitions)
	}
	return func(i int) store.Partition {
		if keys == nil || keys[i] == nil {
			return usual
		}
		return store.Partition{Topic: usual.Topic, Number: batch.KeyPartition(keys[i], t.Partitions)}
	}
}

// headerFraming is how many bytes a header takes in a batch besides its name and value.
const headerFraming = 3

// reserveForRecords counts the memory of the records that a body becomes. Their payload must be within the limit for
// bodies. What they take besides does not make a request too large.
func (s *Server) reserveForRecords(ctx context.Context, x *request.Exchange, payload, besides int) error {
	size := max(int64(payload), min(int64(payload+besides), s.options.MaxBodyBytes))
	return x.Expand(ctx, size, "with the record key and headers of each line")
}
