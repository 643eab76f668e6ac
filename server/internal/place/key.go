package place

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"fmt"
	"hash"
	"net/http"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store"
)

// These constants limit the CPU time spent on extracting one request's idempotency keys. A few kilobytes of
// compressed body can hold very many records, each with a key that combines several fields.
const (
	// maxKeyScanBytes limits how many bytes may be scanned to build a multi-part idempotency key. Each part may
	// need a pass over the whole body, so three JSON fields of a 1 MiB body count as 3 MiB.
	maxKeyScanBytes = 4 * store.MaxPayloadBytes
	// maxCompositeKeyBytes limits the total size in bytes of a request's multi-part idempotency keys. Single-part keys
	// need no limit, because they cannot be longer than the request.
	maxCompositeKeyBytes = store.MaxPayloadBytes
)

// KeyFinder finds the idempotency keys of one request.
type KeyFinder struct {
	header      http.Header
	body        []byte
	parts       []idempotencyKeyPart
	searcher    *multiFieldSearcher // finds all body fields of a key in one pass; nil if there are fewer than two
	joinedBytes int                 // total size of the multi-part keys built so far, limited by maxCompositeKeyBytes
	joinBuffer  []byte              // scratch buffer reused by joinKeyParts
	digest      string              // hash of the request, computed lazily by [KeyFinder.Substitute]
}

// idempotencyKeyPart is one component of an idempotency key: its selector, and the value or error from the most recent
// lookup.
type idempotencyKeyPart struct {
	Place
	text []byte
	err  error
}

// NewKeyFinder returns a KeyFinder that builds a request's idempotency keys from the given headers and body
// fields. It returns a too-large error if the body size and the number of fields would make that too expensive.
func NewKeyFinder(places []Place, h http.Header, body []byte) (KeyFinder, error) {
	f := KeyFinder{header: h, body: body, parts: make([]idempotencyKeyPart, len(places))}
	searched := 0
	for i, p := range places {
		f.parts[i].Place = p
		// An HTTP header has the same value for all records, so it is looked up only once.
		if p.Kind == Header {
			f.parts[i].setResult(p.findValue(h, nil))
		} else {
			searched += len(body)
		}
	}

	if searched > maxKeyScanBytes {
		return f, newTooLargeError(
			"the length of the body times the number of parts of the idempotency key is %d bytes",
			searched, maxKeyScanBytes)
	}
	f.searcher = newSearcherIfMultipleFields(places)
	return f, nil
}

func newTooLargeError(format string, actual, limit int) error {
	return &store.Error{
		Code:   store.CodeTooLarge,
		Limit:  int64(limit),
		Actual: int64(actual),
		Detail: fmt.Sprintf(format+"; the limit is %d bytes, so use fewer parts or send less at once", actual, limit),
	}
}

// KeyNotUTF8 says why a header that is not UTF-8 cannot be an idempotency key. The same key from a client that does
// send UTF-8 would have other bytes, so its record would be stored again.
const KeyNotUTF8 = "is not UTF-8 (fetch and Python send headers as Latin-1); " +
	"use only ASCII, or percent-encode the key"

// RequireUTF8Headers makes [KeyFinder.Key] fail if a header that is part of the key is not UTF-8.
func (f *KeyFinder) RequireUTF8Headers() {
	for i := range f.parts {
		if p := &f.parts[i]; p.Kind == Header && p.err == nil && !utf8.Valid(p.text) {
			p.err = &Error{p.Place, KeyNotUTF8}
		}
	}
}

// setResult stores the value that was found for this part of the key, or an error if the value cannot be used
// in an idempotency key.
func (p *idempotencyKeyPart) setResult(text []byte, kind jsontext.Kind, err error) {
	if p.Kind == Header {
		text = Unquote(text)
	}

	p.text, p.err = text, err
	switch {
	case err != nil:
	case len(text) == 0:
		p.err = &Error{p.Place, "is empty"}
	case kind != '"' && (kind != '0' || bytes.ContainsAny(text, ".eE")):
		// Non-integer numbers are rejected because a retry could spell the same number differently, such as 1.5
		// and 15e-1.
		p.err = &Error{p.Place, "must be a string or an integer"}
	}
}

// Key returns the idempotency key of a record, or of a whole request body. A composite key is formatted as a
// list, such as ["/shop","17"], so that different combinations of values never collide. The error is an
// [*Error] if the record has no usable key, or a too-large error if the request's keys are too long in total.
func (f *KeyFinder) Key(record []byte) (string, error) {
	if f.searcher != nil {
		f.searcher.search(f.header, record)
	}

	for i := range f.parts {
		p := &f.parts[i]
		switch {
		case p.Kind == Header:
		case f.searcher == nil || p.IsDigest():
			p.setResult(p.findValue(f.header, record))
		default:
			p.setResult(f.searcher.resultAt(i))
		}
		switch {
		case p.err != nil:
			return "", p.err
		case len(f.parts) == 1:
			return Shorten(p.text), nil
		}

		if f.joinedBytes += len(p.text); f.joinedBytes > maxCompositeKeyBytes {
			return "", newTooLargeError("the parts of the request's idempotency keys have at least %d bytes together",
				f.joinedBytes, maxCompositeKeyBytes)
		}
	}
	return f.joinKeyParts(), nil
}

// joinKeyParts formats the key's parts as a list of quoted strings, and replaces an overlong list with its
// hash, as [Shorten] does. The format must never change, because keys are stored. Quoting can quadruple a
// value's size, so a long list is hashed in chunks instead of being built in memory.
func (f *KeyFinder) joinKeyParts() string {
	const chunkBytes = 4 << 10
	var hasher hash.Hash

	list := append(f.joinBuffer[:0], '[')
	for i := range f.parts {
		list = append(list, '"')
		for text := f.parts[i].text; len(text) > 0; {
			n := runeAlignedPrefixLen(text, chunkBytes)
			list = appendASCIIEscaped(list, text[:n])
			text = text[n:]
			if len(list) > chunkBytes {
				if hasher == nil {
					hasher = sha256.New()
				}
				hasher.Write(list)
				list = list[:0]
			}
		}
		list = append(list, '"', ',')
	}
	list[len(list)-1] = ']'

	f.joinBuffer = list
	if hasher == nil {
		return Shorten(list)
	}
	hasher.Write(list)
	return hashedKeyPrefix + hex.EncodeToString(hasher.Sum(nil))
}

// runeAlignedPrefixLen returns the length of the longest prefix of text that has at most n bytes and does not
// split a UTF-8 character.
func runeAlignedPrefixLen(text []byte, n int) int {
	if len(text) <= n {
		return len(text)
	}

	for at := n; at > n-utf8.UTFMax; at-- {
		if utf8.RuneStart(text[at]) {
			return at
		}
	}
	return n // text[n] is invalid UTF-8, so cutting here splits no character
}

// appendASCIIEscaped appends text to dst, escaped as by [strconv.QuoteToASCII] but without the quotation marks.
// [strconv.Quote] is unsuitable for stored idempotency keys, because its output depends on the Unicode version.
func appendASCIIEscaped(dst, text []byte) []byte {
	if !slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }) {
		return append(dst, text...)
	}
	start := len(dst)
	dst = strconv.AppendQuoteToASCII(dst, string(text))
	return append(dst[:start], dst[start+1:len(dst)-1]...)
}

// Substitute generates an idempotency key for a record that has none, from a hash of the request body and the
// record's position in it. A resent request is thus deduplicated, but equal records within one request are all
// stored. The hash also covers any HTTP headers configured as key parts, to distinguish senders that send the
// same body.
func (f *KeyFinder) Substitute(position int) string {
	if f.digest == "" {
		h := sha256.New()
		for i := range f.parts {
			if p := &f.parts[i]; p.Kind == Header {
				fmt.Fprintf(h, "%d %s", len(p.text), p.text)
			}
		}
		h.Write(f.body)
		f.digest = hex.EncodeToString(h.Sum(nil)[:16])
	}

	return f.digest + "-" + strconv.Itoa(position)
}

// Unquote removes the quotation marks that may surround an idempotency key in a header.
func Unquote[T string | []byte](text T) T {
	if len(text) > 1 && text[0] == '"' && text[len(text)-1] == '"' {
		return text[1 : len(text)-1]
	}
	return text
}

// hashedKeyPrefix marks an idempotency key that was too long and has been replaced with its hash.
const hashedKeyPrefix = "sha256:"

// Shorten returns text unchanged if it fits in an idempotency key, and otherwise "sha256:" followed by its
// hash.
func Shorten[T string | []byte](text T) string {
	if len(text) <= store.MaxKey {
		return string(text)
	}
	return hashedKeyPrefix + string(sha256Hex([]byte(text)))
}

// RecordKey extracts the record key that p selects from a request. The result may alias body. Any error is an
// [*Error].
func (p Place) RecordKey(h http.Header, body []byte) ([]byte, error) {
	key, _, err := p.findValue(h, body)
	if len(key) > store.MaxKeyBytes {
		return nil, &Error{p, "has more than " + strconv.Itoa(store.MaxKeyBytes) + " bytes"}
	}
	return key, err
}

// RecordKeys returns a function that extracts the record key from each JSON record of a request. If p selects
// an HTTP header, the header is read once and every call returns the same slice.
func (p Place) RecordKeys(h http.Header) func(record []byte) ([]byte, error) {
	if p.Kind == Header {
		key, err := p.RecordKey(h, nil)
		return func([]byte) ([]byte, error) { return key, err }
	}
	return func(record []byte) ([]byte, error) { return p.RecordKey(nil, record) }
}
