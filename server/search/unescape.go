package search

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// maxEscapeDepth is how deeply escapes are undone. Amazon SNS sends JSON inside a JSON string, Slack sends JSON inside a form,
// and what they carry may be HTML.
const maxEscapeDepth = 3

// unescaper makes the readings of data: what it means with more and more of its escapes undone. One pass undoes a level
// of all kinds of escapes. Trying the kinds in every order would let one record cost dozens of passes.
//
// A pass can also destroy a match, if a part of the text only looks like an escape: the %20 in a URL that is searched
// for, or the %da in LIKE '%david%'. Such data gets one more reading, in which those escapes stay as they are.
type unescaper struct {
	plusIsSpace bool            // a + means a space, as in a form; see also [spellingsOf]
	termPrefix  []byte          // the first characters of the text, as far as they are ASCII, in upper case
	termEscapes map[string]bool // the escapes in the text, in upper case
	termSuffix  []byte          // the end of the text, if an escape may begin there, in upper case

	buffer []byte
	passes int // counts the work
}

func newUnescaper(text string) unescaper {
	u := unescaper{plusIsSpace: strings.Contains(text, " ") && !strings.Contains(text, "+"), termEscapes: map[string]bool{}}
	written := []byte(norm.NFC.String(text))
	for _, c := range written[:min(len(written), maxEscapeLen)] {
		if c >= utf8.RuneSelf {
			break
		}
		u.termPrefix = append(u.termPrefix, upper(c))
	}
	for at, c := range written {
		if !isEscapeStart(c) {
			continue
		}
		rest := written[at:]
		// The case of the text does not count, but that of \n does.
		for _, cased := range [][]byte{rest, bytes.ToLower(rest[:min(len(rest), maxEscapeLen)])} {
			if _, n := decodeEscape(cased); n > 1 {
				u.termEscapes[string(appendUpper(nil, cased[:n]))] = true
			}
		}
		if len(leadingEntityName(rest[1:])) == len(rest)-1 {
			u.termSuffix = appendUpper(nil, rest)
		}
	}
	return u
}

// maxEscapeLen is the length of the longest escape, an entity.
const maxEscapeLen = maxEntityNameLen + len("&;")

func upper(c byte) byte {
	if 'a' <= c && c <= 'z' {
		return c - 'a' + 'A'
	}
	return c
}

func appendUpper(buffer, data []byte) []byte {
	for _, c := range data {
		buffer = append(buffer, upper(c))
	}
	return buffer
}

// eachUnescapedVersion calls visit with data and with its readings, until visit returns false or done is closed.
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
			if isClosed(done) {
				return
			} else if !p.changed {
				break
			}
			version, unseen, overlapsTerm = p.result, true, overlapsTerm || p.overlapsTerm
			// Most texts last into the deepest reading. One with escapes of its own may be whole at only one level.
			if !keepTermEscapes && u.searchTermHasEscapes() {
				if unseen = false; !visit(version) {
					return
				}
			}
		}
		if unseen && !visit(version) || !overlapsTerm {
			return
		}
	}
}

// hasNothingToUnescape reports whether data has nothing to undo. Most records have nothing, and this is far quicker than a pass.
func (u *unescaper) hasNothingToUnescape(data []byte) bool {
	lacks := func(c byte) bool { return bytes.IndexByte(data, c) < 0 }
	return lacks('\\') && lacks('%') && lacks('&') && (!u.plusIsSpace || lacks('+'))
}

func (u *unescaper) searchTermHasEscapes() bool { return len(u.termEscapes)+len(u.termSuffix) > 0 }

// dropLargeBuffer frees the memory that a large record has needed. An event stream may keep its [Text] for days.
func (u *unescaper) dropLargeBuffer() {
	if cap(u.buffer) > chunkBytes {
		u.buffer = nil
	}
}

// unescapeResult is the outcome of undoing one level of escapes.
type unescapeResult struct {
	result       []byte
	changed      bool
	overlapsTerm bool // one of the escapes may have been a part of the text
}

// unescapeOneLevel undoes one level of escapes. With spare, it leaves those that may be a part of the text. data may be the result
// of the previous pass, which is then overwritten.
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
		if at += n; n == 1 {
			continue
		}
		if (keepTermEscapes || !p.overlapsTerm) && u.escapeMayOverlapTerm(data[start:], n) {
			if p.overlapsTerm = true; keepTermEscapes {
				continue
			}
		}
		if copied == 0 {
			out = slices.Grow(out, len(data))
		}
		if start > copied {
			out = append(out, data[copied:start]...)
		}
		if copied = at; data[start] == '%' {
			out = append(out, byte(decoded))
		} else {
			out = utf8.AppendRune(out, decoded)
		}
	}
	if p.result = data; copied > 0 {
		u.buffer = append(out, data[copied:]...)
		p.result, p.changed = u.buffer, true
	}
	return p
}

// escapeMayOverlapTerm reports whether the escape in the first n bytes of data may lie in the text, or across one of its ends.
func (u *unescaper) escapeMayOverlapTerm(data []byte, n int) bool {
	if u.searchTermHasEscapes() {
		var memory [maxEscapeLen]byte
		escape := appendUpper(memory[:0], data[:n])
		if len(u.termSuffix) > 0 && bytes.HasPrefix(escape, u.termSuffix) || u.termEscapes[string(escape)] {
			return true
		}
	}
	for start := 1; start < n && len(u.termPrefix) > 0; start++ {
		if upper(data[start]) != u.termPrefix[0] {
			continue
		}
		if common := min(n-start, len(u.termPrefix)); bytes.EqualFold(data[start:start+common], u.termPrefix[:common]) &&
			(common == len(u.termPrefix) || mayStartWith(data[n:], u.termPrefix[common])) { // otherwise each %3A would seem to begin anna
			return true
		}
	}
	return false
}

// mayStartWith reports whether data may begin with an ASCII character, which is given in upper case.
func mayStartWith(data []byte, c byte) bool {
	if len(data) == 0 {
		return false
	}
	decoded, _ := decodeEscape(data)
	return decoded < utf8.RuneSelf && upper(byte(decoded)) == c || upper(data[0]) == c
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
