// Package place extracts values from requests in a format chosen by the sender, such as webhooks. A [Place] is
// a selector for a header, JSON field or form field, such as "body:/data/id". The package works only on headers
// and bytes, and does not depend on the server.
//
// Start reading in place.go. key.go builds idempotency keys and record keys, headers.go decides which headers
// may be stored, and media.go chooses the format in which a body is stored.
package place

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store/batch"
)

// Kind is the part of a request that a selector reads, such as a header or the JSON body.
type Kind string

// These are the kinds of selectors. Each value is the part before the colon in a selector such as
// "header:NAME".
const (
	Header Kind = "header" // selects an HTTP header, as in header:x-github-delivery
	Body   Kind = "body"   // selects a body field by JSON pointer, as in body:/data/id
	Form   Kind = "form"   // selects a field of a URL-encoded or multipart form, as in form:MessageSid
	Digest Kind = "digest" // selects the hex-encoded SHA-256 of the body
	Each   Kind = "each"   // selects a field (each:/id) or the hash (each:digest) of each record in the body
)

// Place is a selector that locates a value in a request, such as "header:X-Event-Id" or "body:/data/id".
type Place struct {
	Kind Kind
	Name string // a header name, form field name or JSON pointer, depending on Kind
}

// Parse parses a selector such as "header:X-Event-Id". Its error messages start with "must", so callers should
// prefix them with the setting's name.
func Parse(text string) (Place, error) {
	kind, name, named := strings.Cut(text, ":")
	p := Place{Kind(kind), name}
	switch {
	case p.Kind == Header && Credential(name):
		return Place{}, errors.New("must not be the header " + name + ", which holds credentials")
	case p.Kind == Header && name != "", p.Kind == Form && name != "", p.Kind == Digest && !named,
		p.Kind == Body && jsontext.Pointer(name).IsValid(),
		p.Kind == Each && named && (name == string(Digest) || jsontext.Pointer(name).IsValid()):
		return p, nil
	}
	return Place{}, errors.New("must be header:NAME, body: and a JSON pointer such as body:/id, " +
		"form:FIELD, or digest; for each record, each:/id or each:digest")
}

// String formats the selector in the syntax that [Parse] accepts.
func (p Place) String() string {
	if p.Kind == Digest {
		return string(Digest)
	}
	return string(p.Kind) + ":" + p.Name
}

// Error says why a header or body field of a request is unusable, as in "body:/id is missing".
type Error struct {
	Place Place
	Cause string // what is wrong with the selected value, such as "is missing"
}

func (e *Error) Error() string { return e.Place.String() + " " + e.Cause }

// Absent reports whether the selected value is missing or null, or the body is not valid JSON. If it returns
// false, the value exists but is unusable.
func (e *Error) Absent() bool {
	return e.Cause == causeMissing || e.Cause == causeNoSuchField || e.Cause == causeNull || e.Cause == causeNotJSON
}

const (
	causeMissing     = "is missing"
	causeNoSuchField = "is missing: the body is neither a JSON object nor a form with that field"
	causeNull        = "is null"
	causeNotJSON     = "cannot be found: the body is not valid JSON"
	causeRepeated    = "is given more than once"
)

// Text returns the value that p selects in a request, as a string. A JSON number or boolean is returned as
// written. Any error is an [*Error].
func (p Place) Text(h http.Header, body []byte) (string, error) {
	text, _, err := p.findValue(h, body)
	return string(text), err
}

// findValue returns the value that p selects in a request, and its JSON kind. Headers, form fields and digests
// count as strings. The result may alias body.
func (p Place) findValue(h http.Header, body []byte) (text []byte, kind jsontext.Kind, err error) {
	if p.IsDigest() {
		return sha256Hex(body), '"', nil
	}
	if p.Kind == Header {
		return p.requireSingleValue(h.Values(p.Name))
	}
	if name, inForm := p.formFieldName(body); inForm {
		return p.requireSingleValue(readFormFields(nil, h, body, name)[name])
	}

	if p.Kind == Body {
		body = trimLeadingBOMAndSpace(body)
	}
	return p.decodeJSONScalar(batch.ValueAt(body, p.Name))
}

func trimLeadingBOMAndSpace(body []byte) []byte { return bytes.TrimLeft(TrimBOM(body), jsonWhitespace) }

// formFieldName returns the name of the form field that p selects. inForm is false if the body must be searched
// as JSON instead.
func (p Place) formFieldName(body []byte) (name string, inForm bool) {
	if p.Kind != Body || p.Name == "" {
		return p.Name, p.Kind == Form
	}
	text := trimLeadingBOMAndSpace(body)
	// A body that does not start like JSON is treated as a form, in which "body:/name" selects the field
	// "name".
	return p.Name[1:], len(text) > 0 && bytes.IndexByte([]byte(`{["`), text[0]) < 0
}

// requireSingleValue returns the only value of a header or form field, or an [*Error] if found holds no value
// or several.
func (p Place) requireSingleValue(found []string) ([]byte, jsontext.Kind, error) {
	switch {
	case len(found) == 1:
		return []byte(found[0]), '"', nil
	case len(found) > 1:
		return nil, 0, &Error{p, causeRepeated}
	case p.Kind == Body:
		return nil, 0, &Error{p, causeNoSuchField}
	}
	return nil, 0, &Error{p, causeMissing}
}

// IsDigest reports whether p selects a hash of the body or of a record, as opposed to a value supplied by the
// sender.
func (p Place) IsDigest() bool { return p.Kind == Digest || p.Kind == Each && p.Name == string(Digest) }

func sha256Hex(body []byte) []byte {
	sum := sha256.Sum256(body)
	return hex.AppendEncode(nil, sum[:])
}

// decodeJSONScalar converts the result of a JSON pointer lookup to plain text, unquoting strings. It returns an
// [*Error] if the lookup failed, or if the value is missing, null, an object or an array.
func (p Place) decodeJSONScalar(v jsontext.Value, err error) ([]byte, jsontext.Kind, error) {
	switch kind := v.Kind(); {
	case err != nil:
		return nil, 0, &Error{p, causeNotJSON}
	case v == nil:
		return nil, 0, &Error{p, causeMissing}
	case kind == 'n':
		return nil, 0, &Error{p, causeNull}
	case kind == '{', kind == '[':
		return nil, 0, &Error{p, "must be a string or an integer, not an object or an array"}
	case kind != '"':
		return v, kind, nil
	}

	unquoted, err := unquoteJSONString(v)
	// A string with invalid Unicode stays quoted, because decoding it with replacement characters could make
	// different keys equal.
	if err != nil {
		unquoted = v
	}
	return unquoted, '"', nil
}

// readFormFields returns the named fields of a URL-encoded or multipart form. It keeps at most two values per
// field, which is enough to detect duplicates. It skips other fields, even malformed ones, and stops early when
// done is closed.
func readFormFields(done <-chan struct{}, h http.Header, body []byte, names ...string) map[string][]string {
	if t, _ := ParseType(h.Get("Content-Type")); t.Media == "multipart/form-data" {
		return readMultipartFields(done, multipart.NewReader(bytes.NewReader(body), t.Boundary), names)
	}

	found := map[string][]string{}
	for field := range bytes.SplitSeq(bytes.TrimRight(TrimBOM(body), "\r\n"), []byte("&")) {
		if isCancelled(done) {
			break
		}

		escaped, value, _ := bytes.Cut(field, []byte("="))
		if name := unescapeFormValue(escaped); slices.Contains(names, name) && len(found[name]) < 2 {
			found[name] = append(found[name], unescapeFormValue(value))
		}
	}
	return found
}

func readMultipartFields(done <-chan struct{}, form *multipart.Reader, names []string) map[string][]string {
	found := map[string][]string{}
	for {
		part, err := form.NextPart()
		if err != nil || isCancelled(done) {
			return found
		}

		if name := part.FormName(); slices.Contains(names, name) && len(found[name]) < 2 {
			if value, err := io.ReadAll(part); err == nil {
				found[name] = append(found[name], string(value))
			}
		}
	}
}

// unescapeFormValue URL-decodes a form field's name or value. Input with an invalid percent escape is returned
// unchanged.
func unescapeFormValue(escaped []byte) string {
	if text, err := url.QueryUnescape(string(escaped)); err == nil {
		return text
	}
	return string(escaped)
}
