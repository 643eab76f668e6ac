// Package search finds a text in the bytes of a record, as the parameter contains of a read does. The server uses it
// to select records, and `oncelog erase` to tell a person's address from a longer one that contains it.
//
// It finds the same text however it is written:
//   - in any letter case, by Unicode's simple folding, which is the same for all languages
//   - composed (NFC), decomposed (NFD), or in other characters that Unicode declares equal
//   - behind JSON escapes, percent-encoding and HTML entities, up to three levels deep
//   - in windows-1252 or Latin-1, if the data is not UTF-8
//
// Anybody who can store a record chooses what is searched, so the time grows only with the length of the data.
package search

import (
	"context"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Text is a text to search for. It has buffers, so only one goroutine may use it at a time.
type Text struct {
	unescaper                unescaper
	folder                   *caseFolder
	windows1252Folder        *caseFolder // for data that is not UTF-8; nil: folder does for that too
	minMatchLen, maxMatchLen int         // no match has fewer or more bytes
	folded                   foldedText  // one window of a reading
}

// New returns a text to search for, which must be UTF-8 and not empty.
func New(text string) *Text {
	spellings := equivalentSpellings(text)
	t := &Text{unescaper: newUnescaper(text), folder: newCaseFolder(spellings), minMatchLen: len(text)}
	t.windows1252Folder = t.folder.forWindows1252(spellings)
	for _, spelling := range spellings {
		n := utf8.RuneCountInString(spelling)
		t.minMatchLen, t.maxMatchLen = min(t.minMatchLen, n), max(t.maxMatchLen, n*utf8.UTFMax)
	}
	return t
}

// equivalentSpellings returns the forms in which Unicode can write a text. Converting the text once is far cheaper than
// normalizing every record.
func equivalentSpellings(text string) []string {
	decomposed, composed := norm.NFD.String(text), norm.NFC.String(text)
	spellings := []string{text, decomposed, composed, letterVariants().precomposer.Replace(composed)}
	// Some letters have a composed form in only one case, such as ǰ and İ.
	for _, toCase := range []func(rune) rune{unicode.ToLower, unicode.ToUpper} {
		spellings = append(spellings, norm.NFC.String(strings.Map(func(r rune) rune {
			if unicode.SimpleFold(r) == r { // the Turkish ı has the capital I, but is not the same letter as i
				return r
			}
			return toCase(r)
		}, decomposed)))
	}
	// A form has a + for each space. The decoder leaves it if the text has a + too, which it could not tell apart.
	if strings.Contains(text, "+") {
		for _, spelling := range spellings {
			spellings = append(spellings, strings.ReplaceAll(spelling, " ", "+"))
		}
	}
	slices.Sort(spellings)
	return slices.Compact(spellings)
}

// chooseCaseFolder returns the folder that suits a reading. The bytes of windows-1252 also occur inside other characters of
// UTF-8, so in valid UTF-8 they must not count: José would be found in Jos金.
func (t *Text) chooseCaseFolder(version []byte) *caseFolder {
	if t.windows1252Folder != nil && !utf8.Valid(version) {
		return t.windows1252Folder
	}
	return t.folder
}

// In reports whether data contains the text. It needs memory for one copy of data.
func (t *Text) In(data []byte) bool { return t.occursIn(nil, data) }

// InContext is [Text.In] that gives up soon after ctx has ended, however long data is, and then fails with
// the error of ctx.
func (t *Text) InContext(ctx context.Context, data []byte) (bool, error) {
	if t.occursIn(ctx.Done(), data) {
		return true, nil
	}
	return false, ctx.Err()
}

func (t *Text) occursIn(done <-chan struct{}, data []byte) (found bool) {
	t.eachMatch(done, data, func(Match) bool {
		found = true
		return false
	})
	return found
}

// Matches yields each occurrence of the text in data. The same occurrence can come several times, with and without
// the escapes around it.
func (t *Text) Matches(data []byte) iter.Seq[Match] {
	return func(yield func(Match) bool) { t.eachMatch(nil, data, yield) }
}

// chunkBytes is how many bytes of a reading are folded and searched at a time, besides those that a match at its end needs.
const chunkBytes = 32 << 10

// eachMatch calls yield with the matches in all readings of data, until it returns false or done is closed.
func (t *Text) eachMatch(done <-chan struct{}, data []byte, yield func(Match) bool) {
	if len(data) < t.minMatchLen { // unescaping never makes data longer
		return
	}
	t.unescaper.eachUnescapedVersion(done, data, func(version []byte) bool { return t.eachMatchWithoutUnescaping(done, version, yield) })
}

// eachMatchWithoutUnescaping is [Text.eachMatch] for one reading. It reports whether it came to the end.
func (t *Text) eachMatchWithoutUnescaping(done <-chan struct{}, version []byte, yield func(Match) bool) bool {
	f, indent := t.chooseCaseFolder(version), countLeadingSpaceAndBrackets(version)
	for from := 0; from < len(version); from += chunkBytes {
		if isClosed(done) {
			return false
		}
		f.fold(&t.folded, version[from:min(from+chunkBytes+t.maxMatchLen, len(version))])
		var droppedAtStart, droppedAtEnd int
		for start, end := range f.automaton.matches(t.folded.bytes) {
			droppedAtStart, droppedAtEnd = t.folded.droppedBytesBefore(start, droppedAtStart), t.folded.droppedBytesBefore(end, droppedAtEnd)
			if start, end = from+start+droppedAtStart, from+end+droppedAtEnd; start >= from+chunkBytes {
				continue // the next window has it
			}
			if !yield(Match{Before: version[:start], Found: version[start:end], After: version[end:], indent: indent}) {
				return false
			}
		}
	}
	return true
}
