// Package page decodes the JSON responses that contain records. Start with [Decoder.Decode] in page.go; scan.go
// has the tokenizer.
//
// Readers spend most of their time here, so the responses to reads and to partition lease requests (claims)
// have a fast path, which accepts only the exact layout that the server writes. Anything else falls back to the
// standard JSON decoder: a different field order, a field from a later release, or malformed input. The fast
// path therefore never changes a result or an error.
package page

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
	"slices"

	"github.com/oncelog/oncelog/openapi"
)

// MaxRecords is the maximum number of records in one response from the server.
const MaxRecords = 10_000

// A Decoder decodes successive responses, and reuses its buffers between them. The zero value is ready for use.
type Decoder struct {
	body    bytes.Buffer
	records []openapi.StoredRecord
}

// Decode reads a response body to its end, and decodes it into out. It preserves the whitespace around each
// record's JSON value: the server adds none of its own, so that whitespace is part of the value, and a
// webhook's signature may cover it.
//
// The next call may overwrite the elements of a list's Records, but nothing that they point to.
func (d *Decoder) Decode(r io.Reader, out any) error {
	body := &d.body
	body.Reset()

	// First try to decode the response while it is arriving, so that the client and the server work in
	// parallel.
	s := jsonScanner{source: r, received: body, recordBuf: d.records}
	if s.decodeFastPath(out) {
		d.records = s.recordBuf
		return nil
	}

	if s.readErr == nil {
		_, s.readErr = body.ReadFrom(r)
	}
	if s.readErr != nil && s.readErr != io.EOF { //nolint:errorlint // a wrapped io.EOF is a read failure
		return s.readErr
	}

	// Decoding while streaming may have failed only because a record was larger than the read-ahead buffer, so
	// retry the fast path on the complete body.
	if s = newBytesScanner(body.Bytes()); s.decodeFastPath(out) {
		return nil
	}
	return decodeSlowPath(body.Bytes(), out)
}

// decodeSlowPath decodes body with the standard JSON decoder, but keeps the whitespace around raw values.
func decodeSlowPath(body []byte, out any) error {
	whole := json.UnmarshalFromFunc(func(d *jsontext.Decoder, to *jsonv1.RawMessage) error {
		v, err := d.ReadValue()
		if err == nil && v.Kind() != 'n' {
			end := int(d.InputOffset())
			before, after := bytes.TrimRight(body[:end-len(v)], whitespace), bytes.TrimLeft(body[end:], whitespace)
			v = body[len(before) : len(body)-len(after)]
		}
		*to = bytes.Clone(v)
		return err
	})
	return json.Unmarshal(body, out, json.WithUnmarshalers(whole))
}

// decodeFastPath decodes the response to a read or a partition lease request, provided that its JSON has
// exactly the layout that the server writes. For any other input, it returns false and leaves out unchanged.
func (s *jsonScanner) decodeFastPath(out any) bool {
	s.readAhead()
	switch out := out.(type) {
	case *openapi.RecordList:
		if list := s.readRecordList(); s.parsedAllInput() {
			*out = list
			return true
		}
	case *openapi.ClaimResponse:
		if claims := s.readClaimResponse(); s.parsedAllInput() {
			*out = claims
			return true
		}
	}
	return false
}

func (s *jsonScanner) readRecordList() (l openapi.RecordList) {
	l.Records = s.expect(`{"records":[`).readRecords(s.recordBuf)
	s.recordBuf = l.Records
	l.NextOffset = s.expect(`,"nextOffset":`).readInt()
	l.HighWatermark = s.expect(`,"highWatermark":`).readInt()
	l.EarliestOffset = s.expect(`,"earliestOffset":`).readInt()
	l.Closed = s.consumeIfPresent(`,"closed":true`)
	s.expect("}")
	return l
}

func (s *jsonScanner) readClaimResponse() openapi.ClaimResponse {
	r := openapi.ClaimResponse{Claims: []openapi.ConsumerClaim{}}
	for s.expect(`{"claims":[`); s.nextArrayElement(len(r.Claims)); {
		var c openapi.ConsumerClaim
		c.Partition = int(s.expect(`{"partition":`).readInt())
		c.Generation = s.expect(`,"generation":`).readInt()
		c.Records = s.expect(`,"records":[`).readRecords(nil)
		c.NextOffset = s.expect(`,"nextOffset":`).readInt()
		c.Trimmed = s.expect(`,"trimmed":`).readInt()
		c.ExpiresAt = string(s.expect(`,"expiresAt":`).readString())
		if s.consumeIfPresent(`,"done":`) {
			c.Done = string(s.readString())
		}
		if s.consumeIfPresent(`,"cursor":`) {
			c.Cursor = string(s.readString())
		}
		s.expect("}")
		r.Claims = append(r.Claims, c)
	}

	r.Finished = s.consumeIfPresent(`,"finished":true`)
	s.expect("}")
	return r
}

// readRecords reads an array's records and its closing bracket. It reuses the capacity of list.
func (s *jsonScanner) readRecords(list []openapi.StoredRecord) []openapi.StoredRecord {
	list = list[:0]
	if list == nil {
		list = []openapi.StoredRecord{}
	}

	for s.nextArrayElement(len(list)) {
		// Quadruple the capacity, because append grows a long slice by only a quarter and would copy it many
		// times.
		if len(list) == cap(list) {
			list = slices.Grow(list, 3*len(list))
		}
		list = append(list, openapi.StoredRecord{})
		s.readRecord(&list[len(list)-1])
		s.readAhead()
	}
	return list
}

// readRecord reads one record into r. The fields are copied out of the response, so a program that keeps one
// record does not keep the whole page in memory.
func (s *jsonScanner) readRecord(r *openapi.StoredRecord) {
	r.Offset = s.expect(`{"offset":`).readInt()
	if stamp := s.expect(`,"timestamp":`).readString(); string(stamp) != s.lastTimestamp {
		s.lastTimestamp = string(stamp)
	}
	r.Timestamp = s.lastTimestamp

	r.Key = s.readOptionalString(`,"key":`)
	r.KeyBase64 = s.readOptionalString(`,"keyBase64":`)
	if s.consumeIfPresent(`,"value":`) {
		r.Value = bytes.Clone(s.readRawValue())
	}
	r.ValueText = s.readOptionalString(`,"valueText":`)
	r.ValueBase64 = s.readOptionalString(`,"valueBase64":`)
	r.ContentType = s.readOptionalString(`,"contentType":`)

	r.Headers = []openapi.Header{}
	for s.expect(`,"headers":[`); s.nextArrayElement(len(r.Headers)); {
		name := string(s.expect(`{"name":`).readString())
		value := string(s.expect(`,"value":`).readString())
		s.expect("}")
		r.Headers = append(r.Headers, openapi.Header{Name: name, Value: value})
	}
	s.expect("}")
}

// readOptionalString reads a JSON string field if the input continues with fieldPrefix, such as `,"key":`.
// Otherwise it returns nil.
func (s *jsonScanner) readOptionalString(fieldPrefix string) *string {
	if !s.consumeIfPresent(fieldPrefix) {
		return nil
	}
	return new(string(s.readString()))
}
