package codec

import (
	"bytes"
	"encoding/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store/batch"
)

// This file decodes request bodies that contain only record values, without the {"key": …, "value": …} wrapper.

// EachValueLine calls add for each non-blank line of a body that has one record value per line. It fails at a
// line that is not valid JSON, unless anyText is set.
func EachValueLine(body []byte, anyText bool, add func(line []byte, json bool)) error {
	text, err := JSONText(body)
	if err != nil {
		return err
	}

	d := newDecoder(body)
	defer d.release()

	skipValue := func() error { _, err := d.readRawValue(); return err }
	records := 0
	for number, line := range Lines(text) {
		if err := checkRecordCountLimit(records); err != nil {
			return withLineNumber(err)
		}
		if !anyText {
			if err := d.readLine(number, line, skipValue); err != nil {
				return withLineNumber(err)
			}
		}

		add(line, !anyText || jsontext.Value(line).IsValid(place.Lenient))
		records++
	}
	return nil
}

// LostLineBreaks reports whether a body is NDJSON whose line breaks were removed, as curl -d does: several JSON
// objects in a row, and no line break, not even at the end. Objects with spaces between them must fill the body,
// because a sentence can begin that way too.
func LostLineBreaks(body []byte) bool {
	if bytes.Contains(body, []byte("\n")) {
		return false
	}

	d := newDecoder(body)
	defer d.release()

	rest := body
	for count := 1; ; count++ {
		adjacent := leadingSpaceLen(rest) == 0
		text := trimSpaceAndBOM(rest)
		d.resetInput(text)
		if object, err := d.dec.ReadValue(); err != nil || object.Kind() != '{' {
			return false
		}

		rest = text[d.dec.InputOffset():]
		if count > 1 && (adjacent || isBlank(rest)) {
			return true
		}
	}
}

// Elements returns the elements of a JSON array as subslices of text. It fails if there are more elements than
// a batch can hold.
func Elements(text []byte) (elements [][]byte, _ error) {
	d := newDecoder(text)
	defer d.release()

	d.resetInput(text)
	err := d.readArray(func() error {
		if err := checkRecordCountLimit(len(elements)); err != nil {
			return err
		}
		element, err := d.readRawValue()
		elements = append(elements, element)
		return err
	})
	if err != nil {
		return nil, err
	}

	if err := d.checkNoTrailingData(); err != nil {
		return nil, err
	}
	return elements, nil
}

// CheckSyntax fails unless the body is blank or has the syntax of one JSON value.
func CheckSyntax(body []byte) error {
	text, err := JSONText(body)
	if len(text) == 0 {
		return err
	}

	d := newDecoder(body)
	defer d.release()

	d.resetInput(text)
	if _, err := d.readRawValue(); err != nil {
		return err
	}
	return d.checkNoTrailingData()
}

// CheckRecord fails if a field of the record exceeds a limit. The error names the query parameter or header
// that supplied the field.
func CheckRecord(rec *batch.Record) error {
	var l limitViolations
	l.checkRecord(rec, httpNamesForRecordFields("key"))
	return l.err()
}
