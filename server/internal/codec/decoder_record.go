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

// The members of a record, as the bits that object returns for recordMembers.
const (
	hasValue = 1 << iota
	hasValueText
	hasValueBase64
	hasKey
	hasKeyBase64
	hasContentType
)

// recordFieldSpecs returns the members of a record.
func (d *decoder) recordFieldSpecs() []fieldSpec {
	r := &d.rec
	return []fieldSpec{
		{name: "value", target: d.readValueField, nullable: true},
		{name: "valueText", target: d.newBytesFieldReader(batch.FormText, &r.ValueForm, &r.Value)},
		{name: "valueBase64", target: d.newBytesFieldReader(batch.FormBytes, &r.ValueForm, &r.Value)},
		{name: "key", target: d.newBytesFieldReader(batch.FormText, &r.KeyForm, &r.Key)},
		{name: "keyBase64", target: d.newBytesFieldReader(batch.FormBytes, &r.KeyForm, &r.Key)},
		{name: "contentType", target: &r.ContentType},
		{name: "headers", target: func() error { return d.readArray(d.readHeader) }},
		{name: "timestamp", target: d.readTimestamp},
	}
}

// readRecord reads one record and adds it to the batch.
func (d *decoder) readRecord() error {
	if err := checkCanAddRecord(d.builder.Len()); err != nil {
		return err
	}
	d.scratch, d.jsonValue = d.scratch[:0], nil
	d.rec = batch.Record{Headers: d.rec.Headers[:0], Timestamp: batch.NoTimestamp, ValueForm: batch.FormJSON}
	given, err := d.readObject(d.recordFields)
	if d.jsonValue == nil && given&(hasValueText|hasValueBase64) != 0 { // a null beside them is no tombstone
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

// readValueField reads the member value.
func (d *decoder) readValueField() (err error) {
	if d.jsonValue, err = d.readRawValue(); string(d.jsonValue) == "null" {
		d.jsonValue = nil
	}
	return err
}

// chooseValueEncoding decides how the value of the record is stored. JSON that a strict reader would refuse becomes a raw
// value, so that it cannot break the answer to a read.
func (d *decoder) chooseValueEncoding() error {
	r := &d.rec
	if d.jsonValue != nil {
		r.Value = d.jsonValue
		if !place.Strict(d.jsonValue) {
			if !utf8.Valid(d.jsonValue) { // then it is the whole body that has another encoding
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

// newBytesFieldReader returns a function that reads a record key or a value as text or as base64.
func (d *decoder) newBytesFieldReader(form batch.Form, as *batch.Form, to *[]byte) func() error {
	read := d.readString
	if form == batch.FormBytes {
		read = d.readBase64
	}
	return func() (err error) {
		*as = form
		*to, err = read()
		return err
	}
}

func (d *decoder) readHeader() error {
	if len(d.rec.Headers) > store.MaxHeaders { // there may be millions more
		return problem.Invalid(strings.TrimSuffix(d.jsonPointer(""), "/"+strconv.Itoa(store.MaxHeaders)), tooManyHeaders)
	}
	var h batch.Header
	given, err := d.readObject([]fieldSpec{{name: "name", target: &h.Name}, {name: "value", target: &h.Value}})
	if err == nil && given != 0b11 {
		err = d.newMalformedError("must have name and value")
	}
	d.rec.Headers = append(d.rec.Headers, h)
	return err
}
