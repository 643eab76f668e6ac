package input

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// This file takes a record's key from a field of its value, for --key-from.

// findRecordKey takes the key of r from its value. keyJSON is the key's part of the value, if that is known already.
func (rd *Reader) findRecordKey(r *Record, keyJSON []byte, isJSON bool) (err error) {
	kind := jsontext.Value(r.Value).Kind()
	rd.sawObject = rd.sawObject || kind == '{'
	if keyJSON == nil {
		keyJSON, _ = batch.ValueAt(r.Value, *rd.opts.RecordKeyAt) // invalid JSON yields nil, which means no key
	}

	switch {
	case kind == '[' && rd.isUnsplitArray(r.Value) && !rd.opts.AnyLine && !rd.isStored():
		return rd.newFieldInArrayError()
	case rd.opts.IdempotencyKeyAt != nil:
		// With idempotency keys, the server extracts the record key and reports an invalid one, so errors are
		// ignored here.
		r.Key, _ = rd.decodeRecordKey(keyJSON)
		r.Keyless = r.Key == nil || len(r.Key) > store.MaxKeyBytes
		return nil
	case !isJSON && !isBlank(r.Value) && SyntaxFault(r.Value) != nil:
		return NotJSON("--key-from", r.Value)
	}

	r.Key, err = rd.decodeRecordKey(keyJSON)
	r.Keyless = r.Key == nil
	return err
}

// decodeRecordKey turns the value at [Options.RecordKeyAt] into a record key. It follows the same rules as the server's
// keyFrom parameter, and returns nil if the value is nil or null. The key is valid only as long as the record.
func (rd *Reader) decodeRecordKey(value []byte) (_ []byte, err error) {
	switch {
	case value == nil || value[0] == 'n':
		return nil, nil
	case value[0] == '{' || value[0] == '[':
		return nil, fmt.Errorf("has an object or an array at %s, but a record key must be a string or a number",
			*rd.opts.RecordKeyAt)
	case value[0] != '"':
		return value, nil
	case bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value):
		return value[1 : len(value)-1], nil
	}

	if rd.keyBuffer, err = jsontext.AppendUnquote(rd.keyBuffer[:0], value); err != nil {
		return value, nil //nolint:nilerr // a string that is no text keeps its quotes
	}
	return rd.keyBuffer, nil
}

// isUnsplitArray reports whether a value is an array whose elements were probably meant to be the records. An empty
// array only lacks the record key, because that is how PHP writes an empty object. So does a list of plain values
// among objects.
func (rd *Reader) isUnsplitArray(value []byte) bool {
	if !seeksFieldInArray(value, *rd.opts.RecordKeyAt) {
		return false
	}

	array := bytes.TrimSpace(value)
	isEmpty := isBlank(array[1 : len(array)-1])
	return arrayOfObjects.Match(array) || !isEmpty && !rd.sawObject
}

func (rd *Reader) newFieldInArrayError() error {
	hint := "; " + useValuesHint
	if rd.values != nil {
		hint = ""
	}
	return fmt.Errorf("is a JSON array, so it has no field %s for --key-from%s", *rd.opts.RecordKeyAt, hint)
}
