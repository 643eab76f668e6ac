// Package page decodes the answers that hold records.
//
// Readers spend most of their time here, so lists and claims have a fast path. It takes only the exact layout in which
// the server writes them. Anything else goes to the general decoder: another order of members, a member of a later
// release, and every fault. So the fast path changes no result and no error.
package page

import (
	"bytes"
	jsonv1 "encoding/json"
	"io"
	"slices"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/openapi"
)

// MaxRecords is the most records that a server puts into one answer.
const MaxRecords = 10_000

// Decoder decodes one answer after the other in the same memory. The zero value is ready for use.
type Decoder struct {
	body    bytes.Buffer
	records []openapi.StoredRecord
}

// Decode reads an answer to its end, and decodes it into out. The server writes a JSON value as it was sent and adds
// no whitespace of its own, so the whitespace around a value belongs to it. A signature may cover it.
//
// The next call may overwrite the elements of a list's Records, but nothing that they point to.
func (d *Decoder) Decode(r io.Reader, out any) error {
	body := &d.body
	body.Reset()
	// The first try keeps up with the answer as it arrives, so client and server work at the same time.
	s := scanner{source: r, received: body, recordBuf: d.records}
	if s.decodeFastPath(out) {
		d.records = s.recordBuf
		return nil
	}
	if s.readErr == nil {
		_, s.readErr = body.ReadFrom(r)
	}
	if s.readErr != nil && s.readErr != io.EOF { //nolint:errorlint // an error that wraps it is a failure
		return s.readErr
	}
	// The first try also fails for a record that is larger than what it has read ahead.
	if s = newBytesScanner(body.Bytes()); s.decodeFastPath(out) {
		return nil
	}
	return decodeSlowPath(body.Bytes(), out)
}

// decodeSlowPath is the general decoder.
func decodeSlowPath(body []byte, out any) error {
	whole := json.UnmarshalFromFunc(func(d *jsontext.Decoder, to *jsonv1.RawMessage) error {
		v, err := d.ReadValue()
		if end := int(d.InputOffset()); err == nil && v.Kind() != 'n' {
			before, after := bytes.TrimRight(body[:end-len(v)], whitespace), bytes.TrimLeft(body[end:], whitespace)
			v = body[len(before) : len(body)-len(after)]
		}
		*to = bytes.Clone(v)
		return err
	})
	return json.Unmarshal(body, out, json.WithUnmarshalers(whole))
}

// decodeFastPath is the fast path. If it reports false, it has not changed out.
func (s *scanner) decodeFastPath(out any) bool {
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

func (s *scanner) readRecordList() (l openapi.RecordList) {
	l.Records = s.expect(`{"records":[`).readRecords(s.recordBuf)
	s.recordBuf = l.Records
	l.NextOffset = s.expect(`,"nextOffset":`).readInt()
	l.HighWatermark = s.expect(`,"highWatermark":`).readInt()
	l.EarliestOffset = s.expect(`,"earliestOffset":`).readInt()
	l.Closed = s.accept(`,"closed":true`)
	s.expect("}")
	return l
}

func (s *scanner) readClaimResponse() openapi.ClaimResponse {
	r := openapi.ClaimResponse{Claims: []openapi.ConsumerClaim{}}
	for s.expect(`{"claims":[`); s.nextArrayElement(len(r.Claims)); {
		var c openapi.ConsumerClaim
		c.Partition = int(s.expect(`{"partition":`).readInt())
		c.Generation = s.expect(`,"generation":`).readInt()
		c.Records = s.expect(`,"records":[`).readRecords(nil)
		c.NextOffset = s.expect(`,"nextOffset":`).readInt()
		c.Trimmed = s.expect(`,"trimmed":`).readInt()
		c.ExpiresAt = string(s.expect(`,"expiresAt":`).readString())
		if s.accept(`,"done":`) {
			c.Done = string(s.readString())
		}
		if s.accept(`,"cursor":`) {
			c.Cursor = string(s.readString())
		}
		s.expect("}")
		r.Claims = append(r.Claims, c)
	}
	r.Finished = s.accept(`,"finished":true`)
	s.expect("}")
	return r
}

// readRecords reads the elements of an array into the memory of list, and then the closing bracket.
func (s *scanner) readRecords(list []openapi.StoredRecord) []openapi.StoredRecord {
	if list = list[:0]; list == nil {
		list = []openapi.StoredRecord{}
	}
	for s.nextArrayElement(len(list)) {
		if len(list) == cap(list) { // append grows a long list by only a quarter, and would copy it many times
			list = slices.Grow(list, 3*len(list))
		}
		list = append(list, openapi.StoredRecord{})
		s.readRecord(&list[len(list)-1])
		s.readAhead()
	}
	return list
}

// readRecord reads a record. Its members get memory of their own, so a program that keeps one does not keep the whole page.
func (s *scanner) readRecord(r *openapi.StoredRecord) {
	r.Offset = s.expect(`{"offset":`).readInt()
	if stamp := s.expect(`,"timestamp":`).readString(); string(stamp) != s.lastTimestamp {
		s.lastTimestamp = string(stamp)
	}
	r.Timestamp = s.lastTimestamp
	r.Key = s.readOptionalString(`,"key":`)
	r.KeyBase64 = s.readOptionalString(`,"keyBase64":`)
	if s.accept(`,"value":`) {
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

// readOptionalString reads a member whose value is a string, or returns nil if it does not come next.
func (s *scanner) readOptionalString(name string) *string {
	if !s.accept(name) {
		return nil
	}
	return new(string(s.readString()))
}
