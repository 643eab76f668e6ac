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
	s := scanner{from: r, arrived: body, spare: d.records}
	if s.decode(out) {
		d.records = s.spare
		return nil
	}
	if s.readErr == nil {
		_, s.readErr = body.ReadFrom(r)
	}
	if s.readErr != nil && s.readErr != io.EOF { //nolint:errorlint // an error that wraps it is a failure
		return s.readErr
	}
	// The first try also fails for a record that is larger than what it has read ahead.
	if s = wholeScanner(body.Bytes()); s.decode(out) {
		return nil
	}
	return decodeAny(body.Bytes(), out)
}

// decodeAny is the general decoder.
func decodeAny(body []byte, out any) error {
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

// decode is the fast path. If it reports false, it has not changed out.
func (s *scanner) decode(out any) bool {
	s.readAhead()
	switch out := out.(type) {
	case *openapi.RecordList:
		if list := s.list(); s.ended() {
			*out = list
			return true
		}
	case *openapi.ClaimResponse:
		if claims := s.claims(); s.ended() {
			*out = claims
			return true
		}
	}
	return false
}

func (s *scanner) list() (l openapi.RecordList) {
	l.Records = s.want(`{"records":[`).records(s.spare)
	s.spare = l.Records
	l.NextOffset = s.want(`,"nextOffset":`).number()
	l.HighWatermark = s.want(`,"highWatermark":`).number()
	l.EarliestOffset = s.want(`,"earliestOffset":`).number()
	l.Closed = s.skip(`,"closed":true`)
	s.want("}")
	return l
}

func (s *scanner) claims() openapi.ClaimResponse {
	r := openapi.ClaimResponse{Claims: []openapi.ConsumerClaim{}}
	for s.want(`{"claims":[`); s.element(len(r.Claims)); {
		var c openapi.ConsumerClaim
		c.Partition = int(s.want(`{"partition":`).number())
		c.Generation = s.want(`,"generation":`).number()
		c.Records = s.want(`,"records":[`).records(nil)
		c.NextOffset = s.want(`,"nextOffset":`).number()
		c.Trimmed = s.want(`,"trimmed":`).number()
		c.ExpiresAt = string(s.want(`,"expiresAt":`).text())
		if s.skip(`,"done":`) {
			c.Done = string(s.text())
		}
		if s.skip(`,"cursor":`) {
			c.Cursor = string(s.text())
		}
		s.want("}")
		r.Claims = append(r.Claims, c)
	}
	r.Finished = s.skip(`,"finished":true`)
	s.want("}")
	return r
}

// records reads the elements of an array into the memory of list, and then the closing bracket.
func (s *scanner) records(list []openapi.StoredRecord) []openapi.StoredRecord {
	if list = list[:0]; list == nil {
		list = []openapi.StoredRecord{}
	}
	for s.element(len(list)) {
		if len(list) == cap(list) { // append grows a long list by only a quarter, and would copy it many times
			list = slices.Grow(list, 3*len(list))
		}
		list = append(list, openapi.StoredRecord{})
		s.record(&list[len(list)-1])
		s.readAhead()
	}
	return list
}

// record reads a record. Its members get memory of their own, so a program that keeps one does not keep the whole page.
func (s *scanner) record(r *openapi.StoredRecord) {
	r.Offset = s.want(`{"offset":`).number()
	if stamp := s.want(`,"timestamp":`).text(); string(stamp) != s.stamp {
		s.stamp = string(stamp)
	}
	r.Timestamp = s.stamp
	r.Key = s.optional(`,"key":`)
	r.KeyBase64 = s.optional(`,"keyBase64":`)
	if s.skip(`,"value":`) {
		r.Value = bytes.Clone(s.value())
	}
	r.ValueText = s.optional(`,"valueText":`)
	r.ValueBase64 = s.optional(`,"valueBase64":`)
	r.ContentType = s.optional(`,"contentType":`)
	r.Headers = []openapi.Header{}
	for s.want(`,"headers":[`); s.element(len(r.Headers)); {
		name := string(s.want(`{"name":`).text())
		value := string(s.want(`,"value":`).text())
		s.want("}")
		r.Headers = append(r.Headers, openapi.Header{Name: name, Value: value})
	}
	s.want("}")
}

// optional reads a member whose value is a string, or returns nil if it does not come next.
func (s *scanner) optional(name string) *string {
	if !s.skip(name) {
		return nil
	}
	return new(string(s.text()))
}
