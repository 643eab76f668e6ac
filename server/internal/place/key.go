package place

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"net/http"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/store"
)

// An idempotency key may have several parts, and a request may have a key for each record. Both multiply the work that
// a few kilobytes of compressed body cause, so each request has these limits.
const (
	// maxSearched limits the length of the body times the number of parts that are looked for in it. The body is
	// searched only once, but each part may be a digest of it, or a string that fills it and has to be decoded.
	maxSearched = 4 * store.MaxPayloadBytes
	// maxJoined limits the bytes of all parts of all keys together. A key of one part is not limited, because it is
	// not longer than the request.
	maxJoined = store.MaxPayloadBytes
)

// KeyFinder finds the idempotency keys of one request.
type KeyFinder struct {
	header      http.Header
	body        []byte
	parts       []keyPart
	searcher    *multiFieldSearcher // finds the parts that are in the body; nil if there is at most one
	joinedBytes int                 // bytes of the parts of all keys so far
	joinBuffer  []byte              // the end of the list of parts that join is writing
	digest      string              // see [KeyFinder.Substitute]; "": not computed yet
}

// keyPart is one place of a key, and what was found there last.
type keyPart struct {
	Place
	text []byte
	err  error
}

// NewKeyFinder returns the finder for a request whose keys are at the places. It fails with too-large if finding them
// would take too long.
func NewKeyFinder(places []Place, h http.Header, body []byte) (KeyFinder, error) {
	f := KeyFinder{header: h, body: body, parts: make([]keyPart, len(places))}
	searched := 0
	for i, p := range places {
		if f.parts[i].Place = p; p.Kind == Header { // it is the same for all records
			f.parts[i].setResult(p.findValue(h, nil))
		} else {
			searched += len(body)
		}
	}
	if searched > maxSearched {
		return f, newTooLargeError("the length of the body times the number of parts of the idempotency key is %d bytes", searched, maxSearched)
	}
	f.searcher = newSearcherIfMultipleFields(places)
	return f, nil
}

func newTooLargeError(format string, actual, limit int) error {
	return &store.Error{
		Code: store.CodeTooLarge, Limit: int64(limit), Actual: int64(actual),
		Detail: fmt.Sprintf(format+"; the limit is %d bytes, so use fewer parts or send less at once", actual, limit),
	}
}

// setResult notes the result of a search for the part.
func (p *keyPart) setResult(text []byte, kind jsontext.Kind, err error) {
	if p.Kind == Header {
		text = Unquote(text)
	}
	switch p.text, p.err = text, err; {
	case err != nil:
	case len(text) == 0:
		p.err = &Error{p.Place, "is empty"}
	case kind != '"' && (kind != '0' || bytes.ContainsAny(text, ".eE")): // a fraction has many spellings
		p.err = &Error{p.Place, "must be a string or an integer"}
	}
}

// Key returns the idempotency key of a record of the body, or of the whole body. The key of several places is a list of
// their quoted texts, such as ["/shop","17"], so that different parts never make the same key. The error is an [*Error]
// if the record has no usable key, and too-large if the keys of the request are too long.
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
		if f.joinedBytes += len(p.text); f.joinedBytes > maxJoined {
			return "", newTooLargeError("the parts of the request's idempotency keys have at least %d bytes together", f.joinedBytes, maxJoined)
		}
	}
	return f.joinKeyParts(), nil
}

// joinKeyParts returns the list of the parts, shortened as by [Shorten]. Stored keys depend on every byte of this format. Quoting
// can make a text four times as long, so a long list is hashed piece by piece and never exists as a whole.
func (f *KeyFinder) joinKeyParts() string {
	const chunkBytes = 4 << 10
	var hasher hash.Hash
	list := append(f.joinBuffer[:0], '[')
	for i := range f.parts {
		list = append(list, '"')
		for text := f.parts[i].text; len(text) > 0; {
			n := runeAlignedPrefixLen(text, chunkBytes)
			list, text = appendEscaped(list, text[:n]), text[n:]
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
	if f.joinBuffer = list; hasher == nil {
		return Shorten(list)
	}
	hasher.Write(list)
	return hashedKeyPrefix + hex.EncodeToString(hasher.Sum(nil))
}

// runeAlignedPrefixLen returns the length of a beginning of text that has about n bytes and splits no character.
func runeAlignedPrefixLen(text []byte, n int) int {
	if len(text) <= n {
		return len(text)
	}
	for at := n; at > n-utf8.UTFMax; at-- {
		if utf8.RuneStart(text[at]) {
			return at
		}
	}
	return n // this byte belongs to no character
}

// appendEscaped appends a text as [strconv.QuoteToASCII] writes it, without the quotation marks. [strconv.Quote] would
// depend on the version of Unicode.
func appendEscaped(list, text []byte) []byte {
	if !slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }) {
		return append(list, text...)
	}
	start := len(list)
	list = strconv.AppendQuoteToASCII(list, string(text))
	return append(list[:start], list[start+1:len(list)-1]...)
}

// Substitute returns the idempotency key for a record that has none, from the digest of the request and the position of
// the record in it. An identical request is thus a retry, while equal records of one request are all stored. The headers
// that are parts of the key go into the digest, because they tell apart senders that may send the same body.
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

// hashedKeyPrefix begins an idempotency key that stands for a longer text.
const hashedKeyPrefix = "sha256:"

// Shorten replaces a text that is too long for an idempotency key by its digest.
func Shorten[T string | []byte](text T) string {
	if len(text) <= store.MaxKey {
		return string(text)
	}
	return hashedKeyPrefix + string(sha256Hex([]byte(text)))
}

// RecordKey returns the record key at the place, which may be a part of the body. The error is an [*Error].
func (p Place) RecordKey(h http.Header, body []byte) ([]byte, error) {
	key, _, err := p.findValue(h, body)
	if len(key) > store.MaxKeyBytes {
		return nil, &Error{p, "has more than " + strconv.Itoa(store.MaxKeyBytes) + " bytes"}
	}
	return key, err
}

// RecordKeys returns a function that does [Place.RecordKey] for each JSON record of a request. It reads the headers only
// once, and returns the same bytes each time if the place is a header.
func (p Place) RecordKeys(h http.Header) func(record []byte) ([]byte, error) {
	if p.Kind == Header {
		key, err := p.RecordKey(h, nil)
		return func([]byte) ([]byte, error) { return key, err }
	}
	return func(record []byte) ([]byte, error) { return p.RecordKey(nil, record) }
}
