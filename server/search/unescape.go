package search

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxEscapeDepth is the number of nested levels of escaping that a search decodes. Amazon SNS sends JSON inside
// a JSON string, Slack sends JSON inside a URL-encoded form, and either payload may contain HTML.
const maxEscapeDepth = 3

// An unescaper produces progressively unescaped versions of the data to search. Each pass decodes one level of
// JSON, URL and HTML escapes together, because trying the three kinds in every order could cost dozens of
// passes per record.
//
// Unescaping can also destroy a match: decoding the %da in LIKE '%david%' would hide the search term "david".
// For such data, the unescaper produces one more version, in which escapes that may overlap a match stay
// intact.
type unescaper struct {
	plusIsSpace bool            // whether to decode + as a space, as in a URL-encoded form; see [equivalentUnicodeForms]
	termPrefix  []byte          // the leading ASCII characters of the search term, in upper case
	termEscapes map[string]bool // the escape sequences that occur in the search term, in upper case
	termSuffix  []byte          // an incomplete escape sequence, such as "%2", that ends the search term; in upper case

	buffer []byte
	passes int // the number of unescaping passes so far, which tests check
}

func newUnescaper(text string) unescaper {
	u := unescaper{
		plusIsSpace: strings.Contains(text, " ") && !strings.Contains(text, "+"),
		termEscapes: map[string]bool{},
	}
	written := []byte(norm.NFC.String(text))

	for _, c := range written[:min(len(written), maxEscapeLen)] {
		if c >= utf8.RuneSelf {
			break
		}
		u.termPrefix = append(u.termPrefix, toUpperASCII(c))
	}

	for at, c := range written {
		if !isEscapeStart(c) {
			continue
		}
		rest := written[at:]

		// Look for escape sequences in the lower-cased search term too. The search ignores case, so although \N
		// is not an escape, it matches the escape \n in the data.
		for _, cased := range [][]byte{rest, bytes.ToLower(rest[:min(len(rest), maxEscapeLen)])} {
			if _, n := decodeEscape(cased); n > 1 {
				u.termEscapes[string(appendUpperASCII(nil, cased[:n]))] = true
			}
		}

		if len(leadingHTMLEntityName(rest[1:])) == len(rest)-1 {
			u.termSuffix = appendUpperASCII(nil, rest)
		}
	}
	return u
}

// maxEscapeLen is the length of the longest escape sequence, which is a named HTML entity.
const maxEscapeLen = maxEntityNameLen + len("&;")

func toUpperASCII(c byte) byte {
	if 'a' <= c && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}

func appendUpperASCII(buffer, data []byte) []byte {
	for _, c := range data {
		buffer = append(buffer, toUpperASCII(c))
	}
	return buffer
}

// eachUnescapedVersion calls visit with data, and then with unescaped versions of it, until visit returns false
// or done is closed.
func (u *unescaper) eachUnescapedVersion(done <-chan struct{}, data []byte, visit func([]byte) bool) {
	defer u.dropLargeBuffer()
	if !visit(data) || u.hasNothingToUnescape(data) {
		return
	}

	overlapsTerm := false
	for _, keepTermEscapes := range []bool{false, true} {
		version, unseen := data, false
		for range maxEscapeDepth {
			p := u.unescapeOneLevel(version, keepTermEscapes)
			if isCancelled(done) {
				return
			}
			if !p.changed {
				break
			}
			version = p.result
			unseen = true
			overlapsTerm = overlapsTerm || p.overlapsTerm

			// If the search term itself contains an escape, such as %20, search after every unescaping pass,
			// because the next pass could destroy the match. Other terms are searched for only after the last
			// pass.
			if !keepTermEscapes && u.searchTermHasEscapes() {
				unseen = false
				if !visit(version) {
					return
				}
			}
		}

		if unseen && !visit(version) || !overlapsTerm {
			return
		}
	}
}

// hasNothingToUnescape reports whether data has no byte that could start an escape. That is true of most
// records, and the check is much faster than an unescaping pass.
func (u *unescaper) hasNothingToUnescape(data []byte) bool {
	lacks := func(c byte) bool { return bytes.IndexByte(data, c) < 0 }
	return lacks('\\') && lacks('%') && lacks('&') && (!u.plusIsSpace || lacks('+'))
}

func (u *unescaper) searchTermHasEscapes() bool { return len(u.termEscapes)+len(u.termSuffix) > 0 }

// dropLargeBuffer frees the buffer if a large record has grown it, because a streaming read may keep its search
// state for days.
func (u *unescaper) dropLargeBuffer() {
	if cap(u.buffer) > chunkBytes {
		u.buffer = nil
	}
}

// unescapeResult is the result of decoding one level of escapes.
type unescapeResult struct {
	result       []byte
	changed      bool
	overlapsTerm bool // whether decoding an escape sequence could destroy a match of the search term
}

// unescapeOneLevel decodes one level of escapes in data. If keepTermEscapes is set, it skips escapes that may
// overlap the search term. data may be the result of the previous call, which is then overwritten in place.
func (u *unescaper) unescapeOneLevel(data []byte, keepTermEscapes bool) (p unescapeResult) {
	u.passes++

	if u.plusIsSpace && bytes.IndexByte(data, '+') >= 0 {
		u.buffer = append(u.buffer[:0], data...)
		data, p.changed = u.buffer, true
		for i, c := range data {
			if c == '+' {
				data[i] = ' '
			}
		}
	}

	out, copied := u.buffer[:0], 0
	for at := indexEscapeStart(data, 0); at < len(data); at = indexEscapeStart(data, at) {
		start := at
		decoded, n := decodeEscape(data[start:])
		at += n
		if n == 1 {
			continue
		}

		if (keepTermEscapes || !p.overlapsTerm) && u.escapeMayOverlapMatch(data[start:], n) {
			p.overlapsTerm = true
			if keepTermEscapes {
				continue
			}
		}

		if copied == 0 {
			out = slices.Grow(out, len(data))
		}
		if start > copied {
			out = append(out, data[copied:start]...)
		}
		copied = at
		if data[start] == '%' {
			out = append(out, byte(decoded))
		} else {
			out = utf8.AppendRune(out, decoded)
		}
	}

	p.result = data
	if copied > 0 {
		u.buffer = append(out, data[copied:]...)
		p.result, p.changed = u.buffer, true
	}
	return p
}

// escapeMayOverlapMatch reports whether the escape sequence at the start of data may overlap an occurrence of
// the search term, so that decoding it would destroy the match.
func (u *unescaper) escapeMayOverlapMatch(data []byte, escapeLen int) bool {
	if u.searchTermHasEscapes() {
		var memory [maxEscapeLen]byte
		escape := appendUpperASCII(memory[:0], data[:escapeLen])
		if len(u.termSuffix) > 0 && bytes.HasPrefix(escape, u.termSuffix) || u.termEscapes[string(escape)] {
			return true
		}
	}

	for start := 1; start < escapeLen && len(u.termPrefix) > 0; start++ {
		if toUpperASCII(data[start]) != u.termPrefix[0] {
			continue
		}
		common := min(escapeLen-start, len(u.termPrefix))
		if !bytes.EqualFold(data[start:start+common], u.termPrefix[:common]) {
			continue
		}

		// The search term must also continue after the escape sequence. Otherwise a search for "anna" would
		// treat the A of every %3A as the start of a match.
		if common == len(u.termPrefix) || startsWithLiteralOrEscaped(data[escapeLen:], u.termPrefix[common]) {
			return true
		}
	}
	return false
}

// startsWithLiteralOrEscaped reports whether data starts with the ASCII character c, either literally or escaped, ignoring
// case. c must be in upper case.
func startsWithLiteralOrEscaped(data []byte, c byte) bool {
	if len(data) == 0 {
		return false
	}
	decoded, _ := decodeEscape(data)
	return decoded < utf8.RuneSelf && toUpperASCII(byte(decoded)) == c || toUpperASCII(data[0]) == c
}

func isCancelled(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
