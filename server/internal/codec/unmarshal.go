package codec

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// Unmarshal parses a JSON object into dst, which must point to a struct. It rejects unknown fields, and
// required fields that are missing or null. Optional fields may be null, and their names are returned in nulls.
func Unmarshal(object []byte, dst any, required []string) (nulls []string, err error) {
	if bytes.Count(object, []byte{':'}) > maxObjectFields {
		return nil, problem.Malformed("", "has too many members")
	}

	var fields map[string]jsontext.Value
	if err := json.Unmarshal(object, &fields); err != nil {
		return nil, newJSONError("", err)
	}
	if fields == nil { // The body is the JSON literal null.
		return nil, problem.Malformed("", mustBeObject)
	}

	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if fields[name].Kind() == 'n' {
			nulls = append(nulls, name)
		}
	}

	for _, name := range required {
		switch fields[name].Kind() {
		case 0:
			return nil, problem.Malformed("/"+name, "is missing")
		case 'n':
			return nil, problem.Malformed("/"+name, "must not be null")
		default:
		}
	}

	err = json.Unmarshal(object, dst, json.RejectUnknownMembers(true), json.WithUnmarshalers(strictIntegers))
	if err != nil {
		return nil, newJSONError("", err)
	}
	return nulls, nil
}

// maxObjectFields limits the number of JSON fields that [Unmarshal] accepts, and is far above what any settings
// request needs. A body of many tiny fields takes 20 times its size in memory when parsed.
const maxObjectFields = 8 << 10

const mustBeObject = "must be a JSON object"

// strictIntegers makes json.Unmarshal parse int and int64 fields with [ParseInteger], which rejects fractions,
// exponents and values above 2^53−1.
var strictIntegers = json.JoinUnmarshalers(
	json.UnmarshalFromFunc(readInteger[int]),
	json.UnmarshalFromFunc(readInteger[int64]),
)

func readInteger[T int | int64](dec *jsontext.Decoder, to *T) error {
	v, err := dec.ReadValue()
	if err != nil || v.Kind() == 'n' {
		return err
	}

	digits, negative := bytes.CutPrefix(v, []byte("-"))
	n, ok := ParseInteger(digits)
	// Allow a negative number only for the retention settings, where −1 means unlimited. Retention values below
	// −1 are rejected later, when the settings are validated.
	name := dec.StackPointer()
	if negative {
		isRetention := name == "/retentionMs" || name == "/retentionBytes"
		ok = ok && n > 0 && isRetention
		n = -n
	}
	if !ok {
		return problem.New(problem.CodeMalformed, "must be an integer from 0 to 9007199254740991"+IntegerHint(v))
	}

	*to = T(n)
	return nil
}

// newJSONError converts a JSON decoding error into a malformed-request error with a readable message. prefix is
// the JSON pointer of the decoded text within the request body.
func newJSONError(prefix string, err error) *problem.Error {
	var pointer jsontext.Pointer
	detail := err.Error()
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		pointer, detail = e.JSONPointer, "is not valid JSON: "+describeJSONError(e.Err)
		if value, isTooDeep := findTooDeepValue(pointer); isTooDeep {
			return problem.Malformed(prefix+value, mustNotBeTooDeep)
		}
	}

	if e, ok := errors.AsType[*json.SemanticError](err); ok {
		pointer, detail = e.JSONPointer, "has the wrong type"
		switch {
		case errors.Is(e.Err, json.ErrUnknownName):
			unknown := problem.Unknown(joinPointer(prefix, pointer), "member", pointer.LastToken(), jsonFieldNames(e.GoType))
			return problem.Members(problem.CodeMalformed, unknown)
		case e.Err != nil:
			detail += ": " + describeJSONError(e.Err)
		case pointer == "":
			detail = mustBeObject
		case e.GoType == reflect.TypeFor[string]():
			detail = "must be a string"
		case e.GoType == reflect.TypeFor[bool]():
			detail = "must be true or false"
		}
	}

	switch {
	case errors.Is(err, io.EOF):
		detail = "is empty"
	case errors.Is(err, jsontext.ErrDuplicateName):
		detail = "is given more than once"
	}
	if p, ok := errors.AsType[*problem.Error](err); ok {
		return problem.MalformedSentence(joinPointer(prefix, pointer), p.Detail)
	}

	return problem.Malformed(joinPointer(prefix, pointer), detail)
}

// joinPointer appends a pointer into the decoded text to that text's own pointer, and replaces invalid UTF-8.
func joinPointer(prefix string, pointer jsontext.Pointer) string {
	return prefix + strings.ToValidUTF8(string(pointer), "\ufffd")
}

var mustNotBeTooDeep = "must not be nested more than " + strconv.Itoa(store.MaxDepth) + " levels deep"

// valuePointerPattern matches the pointer of a record's value in a record, a batch or a transaction.
var valuePointerPattern = regexp.MustCompile(`^(/appends/\d+)?(/records/\d+)?/value\b`)

// findTooDeepValue reports whether the position of a syntax error is nested too deeply. Such a pointer would hide the
// cause behind thousands of steps, so it also returns that of the record's value, or "" for the whole text.
func findTooDeepValue(at jsontext.Pointer) (value string, isTooDeep bool) {
	value = valuePointerPattern.FindString(string(at))
	return value, strings.Count(string(at[len(value):]), "/") > store.MaxDepth
}

// jsonFieldNames returns the JSON names of a struct's fields.
func jsonFieldNames(t reflect.Type) []string {
	var names []string
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

func describeJSONError(err error) string {
	if err == nil {
		return "it ends early or holds a wrong character"
	}
	return strings.TrimPrefix(err.Error(), "jsontext: ")
}
