package producer

import (
	"bytes"
	"encoding/base64"
	"encoding/json/v2"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// toAppendRecord converts a record to the JSON representation that append requests use.
func toAppendRecord(r *batch.Record) openapi.AppendRecord {
	var out openapi.AppendRecord
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, openapi.Header(h))
	}
	if r.Timestamp != batch.NoTimestamp {
		// The server refuses a number of ten digits as seconds, but text can name any time.
		out.Timestamp = strconv.AppendQuote(nil, time.UnixMilli(r.Timestamp).UTC().Format(timestampLayout))
	}
	if r.ContentType != "" {
		// A record that was read from a topic can have a malformed media type. The server would reject the
		// whole transaction for it, so such a value is sent as plain bytes.
		if _, err := batch.ParseMediaType(r.ContentType); err == nil {
			out.ContentType = new(r.ContentType)
		}
	}

	switch {
	case r.Key == nil:
	case r.KeyForm == batch.FormText:
		out.Key = new(string(r.Key))
	default:
		out.KeyBase64 = new(base64.StdEncoding.EncodeToString(r.Key))
	}

	switch {
	case r.Value == nil:
		out.Value = []byte("null")
	case r.ValueForm == batch.FormJSON && canEmbedJSON(r.Value):
		out.Value = bytes.Clone(r.Value)
	case r.ValueForm == batch.FormJSON:
		setJSONAsString(&out, r.Value)
	case r.ValueForm == batch.FormText:
		out.ValueText = new(string(r.Value))
	default:
		out.ValueBase64 = new(base64.StdEncoding.EncodeToString(r.Value))
	}

	return out
}

// canEmbedJSON reports whether a valid JSON value can be part of a JSON request without changing what is stored.
// Whitespace around the value would belong to the request.
func canEmbedJSON(value []byte) bool {
	trimmed := bytes.TrimSpace(value)
	isTombstone := string(trimmed) == "null" // which has no bytes to keep
	return isTombstone || len(trimmed) == len(value)
}

// setJSONAsString gives a record a JSON value as text or in base64, whichever is shorter. Workers size their
// transactions on the assumption that a value grows by at most a third.
func setJSONAsString(r *openapi.AppendRecord, value []byte) {
	// The server stores valid JSON of exactly this media type as a JSON value, so readers see no difference.
	r.ContentType = new("application/json")

	escapes := 0
	for _, b := range value {
		if b == '"' || b == '\\' || b < ' ' {
			escapes++
		}
	}

	if escapes > len(value)/3 {
		r.ValueBase64 = new(base64.StdEncoding.EncodeToString(value))
		return
	}
	r.ValueText = new(string(value))
}

// encodeTransaction encodes a request from [Tx.buildRequest], with the records' JSON values byte for byte. json.Marshal
// would remove their whitespace and rewrite their escape sequences, which breaks a signature over them.
func encodeTransaction(t openapi.TransactionRequest) ([]byte, error) {
	if len(t.Appends) == 0 {
		return json.Marshal(t)
	}

	var e transactionEncoder
	e.beginObject(&openapi.TransactionRequest{Commits: t.Commits})
	e.body.WriteString(`"appends":[`)
	for i := range t.Appends {
		if i > 0 {
			e.body.WriteByte(',')
		}
		e.writeAppend(&t.Appends[i])
	}
	e.body.WriteString("]}")
	return e.body.Bytes(), e.err
}

type transactionEncoder struct {
	body   bytes.Buffer
	record openapi.AppendRecord // the current record without its value; reusing it saves an allocation for each
	err    error                // the first error
}

func (e *transactionEncoder) writeAppend(a *openapi.TransactionAppend) {
	e.beginObject(&struct {
		Topic          string `json:"topic"`
		Partition      int64  `json:"partition"`
		PartitionCount int64  `json:"partitionCount,omitzero"`
	}{a.Topic, a.Partition, a.PartitionCount})

	e.body.WriteString(`"records":[`)
	for i := range a.Records {
		if i > 0 {
			e.body.WriteByte(',')
		}
		e.writeRecord(&a.Records[i])
	}
	e.body.WriteString("]}")
}

// writeRecord relies on [Tx.Send] to have validated the value.
func (e *transactionEncoder) writeRecord(r *openapi.AppendRecord) {
	if r.Value == nil {
		e.marshal(r)
		return
	}

	e.record = *r
	e.record.Value = nil
	e.beginObject(&e.record)
	e.body.WriteString(`"value":`)
	e.body.Write(r.Value)
	e.body.WriteByte('}')
}

// beginObject writes a struct's fields, and leaves the object open for one more.
func (e *transactionEncoder) beginObject(fields any) {
	e.marshal(fields)
	if e.err != nil {
		return
	}

	e.body.Truncate(e.body.Len() - len("}"))
	if !bytes.HasSuffix(e.body.Bytes(), []byte("{")) {
		e.body.WriteByte(',')
	}
}

func (e *transactionEncoder) marshal(v any) {
	if e.err == nil {
		e.err = json.MarshalWrite(&e.body, v)
	}
}
