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

// recordMembers returns the members of a record.
func (d *decoder) recordMembers() []member {
	r := &d.rec
	return []member{
		{name: "value", to: d.value, nullable: true},
		{name: "valueText", to: d.bytes(batch.FormText, &r.ValueForm, &r.Value)},
		{name: "valueBase64", to: d.bytes(batch.FormBytes, &r.ValueForm, &r.Value)},
		{name: "key", to: d.bytes(batch.FormText, &r.KeyForm, &r.Key)},
		{name: "keyBase64", to: d.bytes(batch.FormBytes, &r.KeyForm, &r.Key)},
		{name: "contentType", to: &r.ContentType},
		{name: "headers", to: func() error { return d.array(d.header) }},
		{name: "timestamp", to: d.timestamp},
	}
}

// record reads one record and adds it to the batch.
func (d *decoder) record() error {
	if err := roomForRecord(d.builder.Len()); err != nil {
		return err
	}
	d.scratch, d.json = d.scratch[:0], nil
	d.rec = batch.Record{Headers: d.rec.Headers[:0], Timestamp: batch.NoTimestamp, ValueForm: batch.FormJSON}
	given, err := d.object(d.members)
	if d.json == nil && given&(hasValueText|hasValueBase64) != 0 { // a null beside them is no tombstone
		given &^= hasValue
	}
	switch {
	case err != nil:
		return err
	case bits.OnesCount(given&(hasValue|hasValueText|hasValueBase64)) != 1:
		return d.fault("must have exactly one of value, valueText and valueBase64")
	case given&hasKey != 0 && given&hasKeyBase64 != 0:
		return d.fault("must have at most one of key and keyBase64")
	}
	if err := d.chooseForm(); err != nil {
		return err
	}
	d.limiter.record(&d.rec, d.at)
	d.builder.Add(&d.rec)
	return nil
}

// value reads the member value.
func (d *decoder) value() (err error) {
	if d.json, err = d.raw(); string(d.json) == "null" {
		d.json = nil
	}
	return err
}

// chooseForm decides how the value of the record is stored. JSON that a strict reader would refuse becomes a raw
// value, so that it cannot break the answer to a read.
func (d *decoder) chooseForm() error {
	r := &d.rec
	if d.json != nil {
		r.Value = d.json
		if !place.Strict(d.json) {
			if !utf8.Valid(d.json) { // then it is the whole body that has another encoding
				return problem.Malformed(d.at("/value"), notUTF8)
			}
			r.ContentType = cmp.Or(r.ContentType, MediaJSON)
		}
	}
	if r.ContentType == "" || r.Value == nil {
		return nil
	}
	if _, err := place.ParseType(r.ContentType); err != nil {
		return problem.Malformed(d.at("/contentType"), "is not a media type")
	}
	r.ValueForm = batch.FormRaw
	if r.ContentType == MediaJSON && place.Unchanged(r.Value) {
		r.ValueForm = batch.FormJSON
	}
	return nil
}

// bytes returns a function that reads a record key or a value as text or as base64.
func (d *decoder) bytes(form batch.Form, as *batch.Form, to *[]byte) func() error {
	read := d.string
	if form == batch.FormBytes {
		read = d.base64
	}
	return func() (err error) {
		*as = form
		*to, err = read()
		return err
	}
}

func (d *decoder) header() error {
	if len(d.rec.Headers) > store.MaxHeaders { // there may be millions more
		return problem.Invalid(strings.TrimSuffix(d.at(""), "/"+strconv.Itoa(store.MaxHeaders)), tooManyHeaders)
	}
	var h batch.Header
	given, err := d.object([]member{{name: "name", to: &h.Name}, {name: "value", to: &h.Value}})
	if err == nil && given != 0b11 {
		err = d.fault("must have name and value")
	}
	d.rec.Headers = append(d.rec.Headers, h)
	return err
}
