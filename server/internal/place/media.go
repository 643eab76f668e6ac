package place

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// Media types that decide how a body is stored.
const (
	MediaJSON   = "application/json"
	MediaNDJSON = "application/x-ndjson"
	MediaForm   = "application/x-www-form-urlencoded" // what curl says of every body
	MediaBytes  = "application/octet-stream"
)

// Type is a parsed Content-Type. The zero value stands for none.
type Type = batch.MediaType

// ParseType parses a Content-Type; see [batch.ParseMediaType].
func ParseType(field string) (Type, error) { return batch.ParseMediaType(field) }

// SetValue makes a body the value of a record, byte for byte. A body of the type application/json is stored as
// JSON if it is [Portable]; there, null is a tombstone. A body without a type, or with the default type of
// curl, is stored as JSON, text or bytes, whichever it is. Any other body keeps its type.
func SetValue(rec *batch.Record, t Type, body []byte) {
	if body == nil {
		body = []byte{} // nil would be a tombstone
	}
	rec.Value, rec.ContentType = body, ""
	untyped := t.Media == "" || t.Media == MediaForm
	switch {
	case (untyped || t.Media == MediaJSON) && Portable(body):
		rec.ValueForm = batch.FormJSON
	case !untyped:
		rec.ValueForm, rec.ContentType = batch.FormRaw, t.Field
	case MarkedJSON(body):
		rec.ValueForm, rec.ContentType = batch.FormRaw, MediaJSON
	case utf8.Valid(body):
		rec.ValueForm = batch.FormText
	default:
		rec.ValueForm = batch.FormBytes
	}
}

// SetJSON is SetValue for a text that is known to have the syntax of JSON.
func SetJSON(rec *batch.Record, text []byte) {
	rec.Value, rec.ValueForm, rec.ContentType = text, batch.FormJSON, ""
	if !Strict(text) || store.TooDeep(text) {
		rec.ValueForm, rec.ContentType = batch.FormRaw, MediaJSON
	}
}

const bom = "\xef\xbb\xbf"

// TrimBOM removes the byte order mark that some editors and .NET put before UTF-8.
func TrimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte(bom)) }

// MarkedJSON reports whether a body is a byte order mark followed by [Portable] JSON other than null.
func MarkedJSON(body []byte) bool {
	text := TrimBOM(body)
	return len(text) < len(body) && Unchanged(text)
}

// Encoding returns "UTF-16", "UTF-32", "gzip" or "zstd" if a body that should be JSON in UTF-8 begins like that
// instead, and otherwise "".
func Encoding(body []byte) string {
	head := string(body[:min(len(body), 4)])
	switch {
	case strings.HasPrefix(head, "\x1f\x8b"):
		return "gzip"
	case head == "\x28\xb5\x2f\xfd":
		return "zstd"
	case head == "\xff\xfe\x00\x00", head == "\x00\x00\xfe\xff":
		return "UTF-32"
	case strings.HasPrefix(head, "\xff\xfe"), strings.HasPrefix(head, "\xfe\xff"),
		len(head) > 1 && (head[0] == 0) != (head[1] == 0): // without a byte order mark
		return "UTF-16"
	}
	return ""
}
