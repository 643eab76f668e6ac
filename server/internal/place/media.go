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
	MediaForm   = "application/x-www-form-urlencoded" // curl's default Content-Type, whatever the body contains
	MediaBytes  = "application/octet-stream"
)

// Type is a parsed Content-Type header. The zero value means that the header is absent.
type Type = batch.MediaType

// ParseType parses a Content-Type; see [batch.ParseMediaType].
func ParseType(field string) (Type, error) { return batch.ParseMediaType(field) }

// SetValue sets rec's value to body, byte for byte, and chooses its storage format from the Content-Type:
//
//   - application/json is stored as JSON if it is strictly valid (see [Portable]). A JSON null is a tombstone.
//   - With no type, or the form type that curl sends by default, the content decides between JSON, text and
//     bytes.
//   - Any other body is stored as raw bytes, together with its Content-Type.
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

// SetJSON sets rec's value to text, which must be syntactically valid JSON. JSON that some clients could not
// parse (see [Portable]) is stored as raw bytes with the type application/json.
func SetJSON(rec *batch.Record, text []byte) {
	rec.Value, rec.ValueForm, rec.ContentType = text, batch.FormJSON, ""
	if !Strict(text) || store.TooDeep(text) {
		rec.ValueForm, rec.ContentType = batch.FormRaw, MediaJSON
	}
}

const bom = "\xef\xbb\xbf"

// TrimBOM removes the byte order mark that some editors and .NET put before UTF-8.
func TrimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte(bom)) }

// MarkedJSON reports whether a body is a byte order mark followed by strictly valid JSON (see [Portable]) other
// than null.
func MarkedJSON(body []byte) bool {
	text := TrimBOM(body)
	return len(text) < len(body) && Unchanged(text)
}

// Encoding guesses from its first bytes why a body is not UTF-8 JSON. It returns "UTF-16", "UTF-32", "gzip" or
// "zstd", or "" if it recognises none of these.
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
		// Without a byte order mark, UTF-16 is recognised by the zero byte in its first ASCII character.
		len(head) > 1 && (head[0] == 0) != (head[1] == 0):
		return "UTF-16"
	}
	return ""
}
