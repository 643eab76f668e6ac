// Package place reads requests whose form the sender decides, such as webhooks. It finds a text at a
// place in the headers or the body, says which headers may be stored, and says in which form a body is
// stored. It works on headers and bytes, and knows nothing of the server.
package place

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/store/batch"
)

// Kind is the part of a request that a place is in.
type Kind string

// The kinds of places, as they are written before the colon.
const (
	Header Kind = "header" // header:x-github-delivery
	Body   Kind = "body"   // body:/data/id, a JSON pointer
	Form   Kind = "form"   // form:MessageSid, in a URL-encoded or multipart form
	Digest Kind = "digest" // the SHA-256 of the body, in hex
	Each   Kind = "each"   // each:/id or each:digest, which are body:/id and digest for each record of the body
)

// Place says where in a request a text is.
type Place struct {
	Kind Kind
	Name string // of a header or a form field, or a JSON pointer
}

// Parse parses a place. Its error completes a sentence that begins with the name of the setting.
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
	return Place{}, errors.New("must be header:NAME, body: and a JSON pointer such as body:/id, form:FIELD, or digest; for each record, each:/id or each:digest")
}

// String returns what [Parse] takes.
func (p Place) String() string {
	if p.Kind == Digest {
		return string(Digest)
	}
	return string(p.Kind) + ":" + p.Name
}

// Error says why a request has no usable text at a place.
type Error struct {
	Place Place
	Cause string // such as "is missing"
}

func (e *Error) Error() string { return e.Place.String() + " " + e.Cause }

// Absent reports whether the request has nothing at the place, or null. Otherwise it has something that cannot be used.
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

// Text returns the text at the place. A JSON number, true or false is returned as it is written. The error
// is an [*Error].
func (p Place) Text(h http.Header, body []byte) (string, error) {
	text, _, err := p.findValue(h, body)
	return string(text), err
}

// findValue is Text without a copy: the result may be a part of the body. It also returns the kind of the JSON value that
// it found; all other text counts as a string.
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

// formFieldName returns the name of the form field that the place stands for, unless the body has to be searched as JSON.
func (p Place) formFieldName(body []byte) (name string, inForm bool) {
	if p.Kind != Body || p.Name == "" {
		return p.Name, p.Kind == Form
	}
	text := trimLeadingBOMAndSpace(body)
	return p.Name[1:], len(text) > 0 && bytes.IndexByte([]byte(`{["`), text[0]) < 0 // a form is like an object of strings
}

// requireSingleValue returns the result of find, given the values of a header or of a form's field.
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

// IsDigest reports whether the text at the place is the digest of a body or a record, and not something that the
// sender has written.
func (p Place) IsDigest() bool { return p.Kind == Digest || p.Kind == Each && p.Name == string(Digest) }

func sha256Hex(body []byte) []byte {
	sum := sha256.Sum256(body)
	return hex.AppendEncode(nil, sum[:])
}

// decodeJSONScalar returns the result of find, given that of a search in JSON.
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
	if err != nil { // replacement characters would make different strings equal
		unquoted = v
	}
	return unquoted, '"', nil
}

// readFormFields returns up to two values for each of the named fields of a form. It skips other fields, even malformed ones.
// It gives up when done is closed.
func readFormFields(done <-chan struct{}, h http.Header, body []byte, names ...string) map[string][]string {
	if t, _ := ParseType(h.Get("Content-Type")); t.Media == "multipart/form-data" {
		return readMultipartFields(done, multipart.NewReader(bytes.NewReader(body), t.Boundary), names)
	}
	found := map[string][]string{}
	for field := range bytes.SplitSeq(bytes.TrimRight(TrimBOM(body), "\r\n"), []byte("&")) {
		if isClosed(done) {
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
		if err != nil || isClosed(done) {
			return found
		}
		if name := part.FormName(); slices.Contains(names, name) && len(found[name]) < 2 {
			if value, err := io.ReadAll(part); err == nil {
				found[name] = append(found[name], string(value))
			}
		}
	}
}

// unescapeFormValue decodes a name or value of a form. One with a stray percent sign stays as it is.
func unescapeFormValue(escaped []byte) string {
	if text, err := url.QueryUnescape(string(escaped)); err == nil {
		return text
	}
	return string(escaped)
}
