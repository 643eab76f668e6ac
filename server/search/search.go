// Package search finds a text in the bytes of a record, as the parameter contains of a read does. The server uses it
// to select records, and `oncelog erase` to tell a person's address from a longer one that contains it.
//
// Letter case does not matter (Unicode's simple folding), and neither do the escapes of JSON and of URL-encoded
// forms, up to two levels deep: Amazon SNS sends JSON inside a JSON string, and Slack sends JSON inside a form.
package search

import (
	"bytes"
	"iter"
	"unicode"
	"unicode/utf8"
)

// Text is a text to search for. It has a buffer, so only one goroutine may use it at a time.
type Text struct {
	folder folder
	folded []byte
	buffer []byte
}

// New returns a text to search for, which must be UTF-8 and not empty.
func New(text string) *Text {
	t := &Text{folder: newFolder(text)}
	t.folded = t.folder.fold(nil, []byte(text))
	return t
}

// In reports whether data contains the text. It needs memory for one copy of data.
func (t *Text) In(data []byte) bool {
	if len(data) < len(t.folded) { // folding and unescaping never make data longer
		return false
	}
	buffer := t.bufferFor(data)
	for reading := range readings(data, buffer) {
		if bytes.Contains(t.folder.fold(buffer, reading), t.folded) {
			return true
		}
	}
	return false
}

// keptBuffer is the size in bytes of the largest buffer that a [Text] keeps. An event stream may keep its Text for days.
const keptBuffer = 32 << 10

// bufferFor returns an empty buffer with room for data.
func (t *Text) bufferFor(data []byte) []byte {
	if len(data) > keptBuffer {
		return make([]byte, 0, len(data))
	}
	if len(data) > cap(t.buffer) {
		t.buffer = make([]byte, 0, min(2*len(data), keptBuffer))
	}
	return t.buffer
}

// Match is one occurrence of a text. Its parts may have had their escapes undone, and are valid until the next match.
type Match struct {
	Before, Found, After []byte
}

// Matches yields each occurrence of the text in data. The same occurrence can come several times, with and without
// the escapes around it. Matches is much slower than [Text.In].
func (t *Text) Matches(data []byte) iter.Seq[Match] {
	return func(yield func(Match) bool) {
		for reading := range readings(data, t.bufferFor(data)) {
			for at := range reading {
				n, ok := t.folder.prefix(reading[at:], t.folded)
				if ok && !yield(Match{Before: reading[:at], Found: reading[at : at+n], After: reading[at+n:]}) {
					return
				}
			}
		}
	}
}

// Partial reports whether the match adjoins a letter or a digit, as cus_17 does in cus_170.
func (m Match) Partial() bool {
	if before, _ := utf8.DecodeLastRune(m.Before); inWord(before) {
		return true
	}
	// What follows may be an escaped letter, as in Ren\u00e9. What comes before needs no such care, because the escape
	// of a letter itself ends with a letter or a digit.
	const longestEscape = 6 * longestJSONEscape // if each of its characters is escaped again
	next := m.After[:min(len(m.After), longestEscape)]
	for reading := range readings(next, make([]byte, 0, longestEscape)) {
		if after, _ := utf8.DecodeRune(reading); inWord(after) {
			return true
		}
	}
	return false
}

// inWord reports whether r is a letter, a digit, or an accent that combines with the letter before it.
func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) }
