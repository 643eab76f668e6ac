package batch

import (
	"bytes"
	"errors"
	"mime"
	"strings"
	"unicode/utf8"
)

const (
	mediaJSON   = "application/json"
	mediaNDJSON = "application/x-ndjson"
	mediaForm   = "application/x-www-form-urlencoded"
	mediaBytes  = "application/octet-stream"
)

// MediaType is a parsed Content-Type header. The zero value means that there was none.
type MediaType struct {
	Field    string // the Content-Type header value as it was sent
	Media    string // lower-case type/subtype; all NDJSON aliases become application/x-ndjson
	Charset  string // the charset parameter, in lower case
	Boundary string // the delimiter of a multipart body
}

// ParseMediaType parses a Content-Type. It ignores malformed parameters, as in "application/json; utf-8".
func ParseMediaType(field string) (MediaType, error) {
	switch field { // The most frequent types need no parsing.
	case "", mediaJSON, mediaNDJSON, mediaForm, mediaBytes, ContentType:
		return MediaType{Field: field, Media: field}, nil
	}

	if strings.ContainsFunc(field, func(c rune) bool { return c < ' ' && c != '\t' || c > '~' }) {
		return MediaType{}, errors.New("the Content-Type holds characters other than printable ASCII")
	}

	name, _, _ := strings.Cut(field, ";")
	media, _, err := mime.ParseMediaType(name)
	if err != nil || !strings.Contains(media, "/") {
		return MediaType{}, errors.New("the Content-Type is not a media type")
	}
	if kind, sub, _ := strings.Cut(media, "/"); kind == "application" || kind == "text" {
		switch strings.TrimPrefix(sub, "x-") {
		case "ndjson", "jsonl", "jsonlines", "json-lines", "ldjson", "stream+json":
			media = mediaNDJSON
		}
	}

	_, params, _ := mime.ParseMediaType(field)
	return MediaType{
		Field:    field,
		Media:    media,
		Charset:  strings.ToLower(params["charset"]),
		Boundary: params["boundary"],
	}, nil
}

// IsText reports whether the media type denotes UTF-8 text.
func (t MediaType) IsText() bool {
	switch t.Charset {
	case "", "utf-8", "utf8", "us-ascii":
		isJSON := t.Media == mediaJSON || strings.HasSuffix(t.Media, "+json")
		return strings.HasPrefix(t.Media, "text/") || isJSON || t.Media == mediaForm
	}
	return false
}

// ReadForm decides whether a stored HTTP body of this media type is presented to readers as JSON, text or
// binary data, and returns the bytes to present. The server and the Go client both call it, so a record is the
// same whether it was fetched as JSON or in a binary batch.
//
// JSON that starts with a byte order mark is returned as [FormJSON], without the mark. Any other body is
// returned unchanged, as [FormText] or [FormBytes].
//
// validJSON reports whether data could be stored as [FormJSON]. Clients pass producer.ValidJSON. The server has
// an equivalent check that needs less memory for hostile input.
func (t MediaType) ReadForm(body []byte, validJSON func([]byte) bool) (Form, []byte) {
	text, hasMark := bytes.CutPrefix(body, []byte("\ufeff"))
	switch {
	case hasMark && t.Media == mediaJSON && !isJSONNull(text) && validJSON(text):
		return FormJSON, text
	case t.IsText() && utf8.Valid(body):
		return FormText, body
	}
	return FormBytes, body
}
