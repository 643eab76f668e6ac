// Package search finds a text in the bytes of a record, as the parameter contains of a read does. The server uses it
// to select records, and `oncelog erase` to tell a person's address from a longer one that contains it.
//
// It finds the same text however it is written:
//   - in any letter case, by Unicode's simple folding, which is the same for all languages
//   - composed (NFC) or decomposed (NFD)
//   - behind JSON escapes and percent-encoding, up to two levels deep, and behind HTML entities
//   - in windows-1252 or Latin-1, if the data is not UTF-8
package search

import (
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Text is a text to search for. It has a buffer, so only one goroutine may use it at a time.
type Text struct {
	alphabet alphabet
	folder   *folder
	legacy   *folder // for data that is not UTF-8; nil: folder does for that too
	shortest int     // no match has fewer bytes
	buffer   []byte
}

// New returns a text to search for, which must be UTF-8 and not empty.
func New(text string) *Text {
	spellings := spellingsOf(text)
	t := &Text{alphabet: newAlphabet(spellings), shortest: len(text)}
	t.folder, t.legacy = newFolder(&t.alphabet, spellings), newLegacyFolder(&t.alphabet, spellings)
	for _, spelling := range spellings {
		t.shortest = min(t.shortest, utf8.RuneCountInString(spelling))
	}
	return t
}

// spellingsOf returns the forms in which Unicode can write a text. Converting the text once is far cheaper than
// normalizing every record.
func spellingsOf(text string) []string {
	decomposed := norm.NFD.String(text)
	spellings := []string{text, decomposed, norm.NFC.String(text)}
	// Some letters have a composed form in only one case, such as ǰ and İ.
	for _, toCase := range []func(rune) rune{unicode.ToLower, unicode.ToUpper} {
		spellings = append(spellings, norm.NFC.String(strings.Map(func(r rune) rune {
			if unicode.SimpleFold(r) == r { // the Turkish ı has the capital I, but is not the same letter as i
				return r
			}
			return toCase(r)
		}, decomposed)))
	}
	return slices.Compact(spellings)
}

// folderFor returns the folder that suits a reading. The bytes of windows-1252 also occur inside other characters of
// UTF-8, so in valid UTF-8 they must not count: José would be found in Jos金.
func (t *Text) folderFor(reading []byte) *folder {
	if t.legacy != nil && !utf8.Valid(reading) {
		return t.legacy
	}
	return t.folder
}

// In reports whether data contains the text. It needs memory for one copy of data.
func (t *Text) In(data []byte) bool {
	if len(data) < t.shortest { // unescaping never makes data longer
		return false
	}
	buffer := t.bufferFor(data)
	return !t.eachReading(data, buffer, levels{}, func(reading []byte) bool {
		return !t.folderFor(reading).finds(buffer, reading)
	})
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

// Matches yields each occurrence of the text in data. The same occurrence can come several times, with and without
// the escapes around it. Matches is much slower than [Text.In].
func (t *Text) Matches(data []byte) iter.Seq[Match] {
	return func(yield func(Match) bool) {
		t.eachReading(data, t.bufferFor(data), levels{}, func(reading []byte) bool {
			f := t.folderFor(reading)
			var memory [utf8.UTFMax]byte
			for at := 0; at < len(reading); {
				first, step := f.foldFirst(memory[:0], reading[at:])
				for _, spelling := range f.spellings {
					if len(spelling) > 0 && spelling[0] != first[0] {
						continue
					}
					n, ok := f.prefix(reading[at:], spelling)
					if ok && !yield(Match{Before: reading[:at], Found: reading[at : at+n], After: reading[at+n:]}) {
						return false
					}
				}
				at += step
			}
			return true
		})
	}
}
