package server

import (
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// recordQuery holds the query parameters of POST /topics/{topic}/records.
type recordQuery struct {
	partition int64        // −1: chosen by the key
	key       []byte       // the record key of all records; nil: none
	keyFrom   *place.Place // where the record key is; nil: nowhere
	headers   []batch.Header
	idFrom    []place.Place // where the parts of the idempotency key are
	missing   codec.MissingKey
	close     bool
}

// senderParams are the parameters that count in a URL with idempotencyKeyFrom. Senders add others of their own.
var senderParams = []string{keySourceName, "partition", "key", "keyFrom", "headers", "missingKey"}

func parseRecordQuery(r *http.Request, st store.Engine) (recordQuery, error) {
	raw := r.URL.RawQuery
	if hasKeySource(r) {
		raw = onlyParams(raw, senderParams...)
	}
	q := parseQuery(raw, keySourceName, "headers")
	out := recordQuery{partition: q.integer("partition", -1, 0, sequence.Max), idFrom: q.keySource(), close: q.boolean("close")}
	if key, ok := q.text("key"); ok {
		out.key = []byte(key)
	}
	if out.keyFrom = q.recordKeySource(); out.keyFrom != nil && (out.key != nil || out.partition >= 0) {
		q.fault("keyFrom", "cannot be combined with key or partition, because it chooses both for each record")
	}
	out.missing = q.missingKey(len(out.idFrom) > 0)
	out.headers = place.Headers(q.headerPatterns(), r.Header)
	q.noIdentity(r, "applies to one partition, so send this request to /topics/{topic}/partitions/{partition}/batches")
	if _, ok := r.Header[codec.HeaderRecordKey]; ok {
		q.fault(codec.HeaderRecordKey, "is not read on this route; give the record key as the query parameter key")
	}
	err := q.done()
	if err == nil && out.keyForEach() {
		err = needsRecordKeys(st)
	}
	return out, err
}

// recordKeySource takes the parameter keyFrom.
func (q *query) recordKeySource() *place.Place {
	text, ok := q.text("keyFrom")
	if !ok {
		return nil
	}
	p, err := place.Parse(text)
	if err != nil {
		q.fault("keyFrom", err.Error())
	}
	return &p
}

// missingKey takes the parameter of that name, which applies only to a request with idempotencyKeyFrom.
func (q *query) missingKey(applies bool) codec.MissingKey {
	text, _ := q.text("missingKey")
	m, err := codec.ParseMissingKey(text, "to store such records too, add missingKey=store to the URL")
	switch {
	case err != nil:
		q.fault("missingKey", err.Error())
	case !applies && m.Store:
		q.fault("missingKey", "needs "+keySourceName+", which says where the idempotency key is")
	case !applies:
		return codec.MissingKey{}
	}
	return m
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

// keyForEach reports whether the query gives each record an idempotency key of its own.
func (q *recordQuery) keyForEach() bool {
	return slices.ContainsFunc(q.idFrom, func(p place.Place) bool { return p.Kind == place.Each })
}

// target returns the partition that the request names. Its number is −1 if the request leaves that to the server.
func (q *recordQuery) target(x *request.Exchange) store.Partition {
	return store.Partition{Topic: x.Partition.Topic, Number: int(q.partition)}
}

// record returns a record without a value that has what the query gives to all records.
func (q *recordQuery) record() batch.Record {
	return batch.Record{Timestamp: batch.NoTimestamp, Key: q.key, KeyForm: batch.FormText, Headers: q.headers}
}
