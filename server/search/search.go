// Package search finds a search term in the bytes of a record. The server uses it for the "contains" parameter
// of a read, and `oncelog erase` uses it to distinguish a person's email address from a longer address that
// contains it. Start with [Text] in search.go.
//
// The term is found however it is written:
//   - in any letter case, by Unicode's simple case folding, which is the same for all languages
//   - composed (NFC), decomposed (NFD), or in other canonically equivalent characters
//   - with JSON escapes, percent-encoding and HTML entities, nested up to three levels deep
//   - in Windows-1252 or Latin-1, if the data is not valid UTF-8
//
// The searched data is untrusted, so the running time is linear in its length even in the worst case.
//
// This package is an implementation detail of oncelog, and can change in any release.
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

// Text is a compiled search term. It reuses internal buffers, so it is not safe for concurrent use.
type Text struct {
	unescaper                unescaper
	folder                   *caseFolder
	windows1252Folder        *caseFolder    // searches data that is not valid UTF-8; nil if not needed, as for an ASCII term
	minMatchLen, maxMatchLen int            // bounds on the length of a match, in bytes
	folded                   caseFoldedText // a reusable buffer for the case-folded chunk that is being searched
}

// New compiles a search term, which must be valid UTF-8 and not empty.
func New(text string) *Text {
	spellings := equivalentUnicodeForms(text)
	t := &Text{unescaper: newUnescaper(text), folder: newCaseFolder(spellings), minMatchLen: len(text)}
	t.windows1252Folder = t.folder.newWindows1252Folder(spellings)

	for _, spelling := range spellings {
		n := utf8.RuneCountInString(spelling)
		t.minMatchLen = min(t.minMatchLen, n)
		t.maxMatchLen = max(t.maxMatchLen, n*utf8.UTFMax)
	}
	return t
}

// equivalentUnicodeForms returns the equivalent Unicode representations of a search term, such as NFC and NFD.
// Converting the term once is far cheaper than normalizing every record.
func equivalentUnicodeForms(text string) []string {
	decomposed, composed := norm.NFD.String(text), norm.NFC.String(text)
	spellings := []string{text, decomposed, composed, sharedFoldingTable().precomposer.Replace(composed)}

	// Add the Unicode NFC form of the search term in both lower and upper case, because some accented letters
	// exist as a single code point in only one case, such as ǰ and İ.
	for _, toCase := range []func(rune) rune{unicode.ToLower, unicode.ToUpper} {
		spellings = append(spellings, norm.NFC.String(strings.Map(func(r rune) rune {
			// Do not change the case of a letter that Unicode case folding leaves alone. The Turkish dotless ı
			// would otherwise become I, and wrongly match i.
			if unicode.SimpleFold(r) == r {
				return r
			}
			return toCase(r)
		}, decomposed)))
	}

	// URL-encoded forms write a space as +. The search normally decodes + to a space, but cannot if the search
	// term itself contains a +. In that case, also search for the term with its spaces written as +.
	if strings.Contains(text, "+") {
		for _, spelling := range spellings {
			spellings = append(spellings, strings.ReplaceAll(spelling, " ", "+"))
		}
	}

	slices.Sort(spellings)
	return slices.Compact(spellings)
}

// chooseCaseFolder decides whether data is searched as UTF-8 or as Windows-1252. Valid UTF-8 is never searched
// as Windows-1252, because that would cause false matches: the Windows-1252 byte for é is also the first UTF-8
// byte of 金.
func (t *Text) chooseCaseFolder(data []byte) *caseFolder {
	if t.windows1252Folder != nil && !utf8.Valid(data) {
		return t.windows1252Folder
	}
	return t.folder
}

// In reports whether data contains the search term. It may allocate one copy of data.
func (t *Text) In(data []byte) bool { return t.occursIn(nil, data) }

// InContext reports whether data contains the search term. If ctx is cancelled, it soon stops and returns the
// context's error, however large data is.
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

// Matches yields each occurrence of the search term in data. One occurrence may be yielded several times,
// because both the original data and unescaped versions of it are searched.
func (t *Text) Matches(data []byte) iter.Seq[Match] {
	return func(yield func(Match) bool) { t.eachMatch(nil, data, yield) }
}

// chunkBytes is how many bytes of data are case-folded and searched at a time. Each chunk is extended by the
// maximum match length, so that matches across a chunk boundary are found.
const chunkBytes = 32 << 10

// eachMatch calls yield for each match in data and in its unescaped versions, until yield returns false or done
// is closed.
func (t *Text) eachMatch(done <-chan struct{}, data []byte, yield func(Match) bool) {
	// Unescaping never makes data longer, so data this short cannot contain a match.
	if len(data) < t.minMatchLen {
		return
	}
	t.unescaper.eachUnescapedVersion(done, data, func(version []byte) bool {
		return t.eachLiteralMatch(done, version, yield)
	})
}

// eachLiteralMatch calls yield for each case-insensitive match in data, without decoding escapes. It returns
// false if it stopped early, because yield returned false or done was closed.
func (t *Text) eachLiteralMatch(done <-chan struct{}, data []byte, yield func(Match) bool) bool {
	f := t.chooseCaseFolder(data)
	indent := countLeadingSpaceAndBrackets(data)
	for from := 0; from < len(data); from += chunkBytes {
		if isCancelled(done) {
			return false
		}

		f.fold(&t.folded, data[from:min(from+chunkBytes+t.maxMatchLen, len(data))])
		var droppedAtStart, droppedAtEnd int
		for start, end := range f.automaton.matches(t.folded.bytes) {
			droppedAtStart = t.folded.bytesRemovedBefore(start, droppedAtStart)
			droppedAtEnd = t.folded.bytesRemovedBefore(end, droppedAtEnd)
			start, end = from+start+droppedAtStart, from+end+droppedAtEnd
			if start >= from+chunkBytes {
				continue // This match starts in the next chunk, and will be reported there.
			}
			if !yield(Match{Before: data[:start], Found: data[start:end], After: data[end:], indent: indent}) {
				return false
			}
		}
	}
	return true
}
