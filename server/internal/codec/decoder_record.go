package codec

import (
	"cmp"
	"math/bits"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// These bits in the result of readObject say which JSON fields a record had. Their order must match
// recordFieldSpecs.
const (
	hasValue = 1 << iota
	hasValueText
	hasValueBase64
	hasKey
	hasKeyBase64
	hasContentType
)

// recordFieldSpecs returns the JSON fields that a record object may have, each with its decoding target.
func (d *decoder) recordFieldSpecs() []jsonFieldSpec {
	r := &d.rec
	return []jsonFieldSpec{
		{name: "value", target: d.readValueField, nullable: true},
		{name: "valueText", target: d.newKeyOrValueReader(batch.FormText, &r.ValueForm, &r.Value)},
		{name: "valueBase64", target: d.newKeyOrValueReader(batch.FormBytes, &r.ValueForm, &r.Value)},
		{name: "key", target: d.newKeyOrValueReader(batch.FormText, &r.KeyForm, &r.Key)},
		{name: "keyBase64", target: d.newKeyOrValueReader(batch.FormBytes, &r.KeyForm, &r.Key)},
		{name: "contentType", target: &r.ContentType},
		{name: "headers", target: func() error { return d.readArray(d.readHeader) }},
		{name: "timestamp", target: d.readTimestamp},
	}
}

// readRecord reads one record and adds it to the batch.
func (d *decoder) readRecord() error {
	if err := checkRecordCountLimit(d.builder.Len()); err != nil {
		return err
	}

	d.scratch, d.jsonValue = d.scratch[:0], nil
	d.rec = batch.Record{Headers: d.rec.Headers[:0], Timestamp: batch.NoTimestamp, ValueForm: batch.FormJSON}
	given, err := d.readObject(d.recordFields)
	// "value": null next to valueText or valueBase64 is treated as absent, not as a tombstone.
	if d.jsonValue == nil && given&(hasValueText|hasValueBase64) != 0 {
		given &^= hasValue
	}

	switch {
	case err != nil:
		return err
	case bits.OnesCount(given&(hasValue|hasValueText|hasValueBase64)) != 1:
		return d.newMalformedError("must have exactly one of value, valueText and valueBase64")
	case given&hasKey != 0 && given&hasKeyBase64 != 0:
		return d.newMalformedError("must have at most one of key and keyBase64")
	}

	if err := d.chooseValueEncoding(); err != nil {
		return err
	}

	d.violations.checkRecord(&d.rec, d.jsonPointer)
	d.builder.Add(&d.rec)
	return nil
}

// readValueField reads a record's "value" field into d.jsonValue. A JSON null becomes nil.
func (d *decoder) readValueField() (err error) {
	d.jsonValue, err = d.readRawValue()
	if string(d.jsonValue) == "null" {
		d.jsonValue = nil
	}
	return err
}

// chooseValueEncoding decides whether the current record's value is stored as JSON or as raw bytes with a
// content type. JSON that a strict parser would reject is stored as raw bytes, so that it cannot make a read
// response unparsable.
func (d *decoder) chooseValueEncoding() error {
	r := &d.rec
	if d.jsonValue != nil {
		r.Value = d.jsonValue
		if !place.Strict(d.jsonValue) {
			// Invalid UTF-8 means that the whole request body is in the wrong encoding, so reject the request.
			if !utf8.Valid(d.jsonValue) {
				return problem.Malformed(d.jsonPointer("/value"), notUTF8)
			}
			r.ContentType = cmp.Or(r.ContentType, MediaJSON)
		}
	}

	if r.ContentType == "" || r.Value == nil {
		return nil
	}
	if _, err := place.ParseType(r.ContentType); err != nil {
		return problem.Malformed(d.jsonPointer("/contentType"), "is not a media type")
	}

	r.ValueForm = batch.FormRaw
	if r.ContentType == MediaJSON && place.Unchanged(r.Value) {
		r.ValueForm = batch.FormJSON
	}
	return nil
}

// newKeyOrValueReader returns a function that reads a record's key or value from a JSON string into *dst, and
// sets *dstForm to form. Binary data (batch.FormBytes) is decoded from base64.
func (d *decoder) newKeyOrValueReader(form batch.Form, dstForm *batch.Form, dst *[]byte) func() error {
	read := d.readString
	if form == batch.FormBytes {
		read = d.readBase64
	}

	return func() (err error) {
		*dstForm = form
		*dst, err = read()
		return err
	}
}

func (d *decoder) readHeader() error {
	// Stop decoding once the limit is exceeded, because the body may contain millions more headers.
	if len(d.rec.Headers) > store.MaxHeaders {
		return problem.Invalid(strings.TrimSuffix(d.jsonPointer(""), "/"+strconv.Itoa(store.MaxHeaders)),
			tooManyHeaders)
	}

	var h batch.Header
	given, err := d.readObject([]jsonFieldSpec{{name: "name", target: &h.Name}, {name: "value", target: &h.Value}})
	d.rec.Headers = append(d.rec.Headers, h)
	if err != nil {
		return err
	}
	if given != 0b11 {
		return d.newMalformedError("must have name and value")
	}
	return nil
}
