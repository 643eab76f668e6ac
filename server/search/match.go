package search

import (
	"bytes"
	"unicode/utf8"
)

// Match is one occurrence of the search term, with the data before and after it. The slices may refer to an
// unescaped copy of the data, and are valid only until the next match. They need not be valid UTF-8.
//
// A record can have a match at every byte, so the methods inspect only the nearest characters, and decode only
// one level of escaping. If an adjacent character is escaped more deeply, they return true, so that a record is
// never erased on a guess. The search then yields the same occurrence again from a further unescaped copy.
type Match struct {
	Before, Found, After []byte

	indent int // the number of leading bytes of the data known to be whitespace or "[", cached to avoid rescanning
}

// Partial reports whether the match may be only part of a longer token. That is the case if it is adjacent to a
// letter, digit or combining mark, as cus_17 is in cus_170, or if it lies inside an escape sequence, as 8217
// does in &#8217;. An adjacent character counts even if it is escaped.
func (m Match) Partial() bool {
	if len(m.Before) > 0 && isAlphanumeric(m.Before[len(m.Before)-1]) || len(m.After) > 0 && isAlphanumeric(m.After[0]) {
		return true // Fast path: the match is adjacent to an ASCII letter or digit.
	}
	return startsWithWordChar(m.After) || endsWithWordChar(m.Before) || m.startsInsideEscapeSequence() ||
		splitsUTF8Rune(m.Before, m.Found) || splitsUTF8Rune(m.Found, m.After)
}

// Accented reports whether the match may be followed by a combining character that changes its last letter. For
// example, Rene matches a decomposed (NFD) René, and 하나 matches a decomposed 하난, although the composed forms of
// these names do not contain the search term.
func (m Match) Accented() bool {
	last, _ := utf8.DecodeLastRune(m.Found)
	for rest, seen := m.After, 0; len(rest) > 0 && seen < maxLookaround; seen++ {
		r, n := decodeFirstRune(rest)
		switch kind := classifyRune(r); {
		case kind == classAccent, kind == classMark && seen == 0 && sharedFoldingTable().composing[[2]rune{last, r}]:
			return true
		case kind != classMark:
			return r == deeplyEscaped
		}
		rest = rest[n:]
	}
	return false
}

// maxLookaround limits how many combining marks, invisible characters or backslashes are skipped when the
// characters next to a match are inspected.
const maxLookaround = 8

// startsWithWordChar reports whether the first visible character of data may belong to a word.
func startsWithWordChar(data []byte) bool {
	for seen := 0; len(data) > 0; seen++ {
		r, n := decodeFirstRune(data)
		if kind := classifyRune(r); kind != classJoiner || seen == maxLookaround {
			return kind != classSeparator || startsUnsupportedEscapeSequence(r, data[n:])
		}
		data = data[n:]
	}
	return false
}

// endsWithWordChar reports whether the last visible character of data may belong to a word.
func endsWithWordChar(data []byte) bool {
	for seen := 0; len(data) > 0; seen++ {
		r, n := decodeLastRune(data)
		if kind := classifyRune(r); kind != classJoiner || seen == maxLookaround {
			return kind != classSeparator
		}
		data = data[:len(data)-n]
	}
	return false
}

// splitsUTF8Rune reports whether a UTF-8 character starts in left and ends in right. A Windows-1252 match can
// start or end inside such a character when binary data also contains UTF-8.
func splitsUTF8Rune(left, right []byte) bool {
	if len(right) == 0 || utf8.RuneStart(right[0]) {
		return false
	}
	for taken := 1; taken < utf8.UTFMax && taken <= len(left); taken++ {
		var joined [utf8.UTFMax]byte
		length := copy(joined[:], left[len(left)-taken:])
		length += copy(joined[length:], right)
		if _, n := utf8.DecodeRune(joined[:length]); n > taken {
			return true
		}
	}
	return false
}

// startsInsideEscapeSequence reports whether the match starts inside a JSON, URL or HTML escape sequence.
func (m *Match) startsInsideEscapeSequence() bool {
	opening := len(m.Before) - 1
	if bytes.HasSuffix(m.Before, []byte("&#")) {
		opening--
	}
	if opening < 0 || !isEscapeStart(m.Before[opening]) {
		return false
	}
	var memory [2 * maxEscapeLen]byte
	length := copy(memory[:], m.Before[opening:])
	length += copy(memory[length:], m.Found)
	length += copy(memory[length:], m.After)
	decoded, n := decodeEscape(memory[:length])
	switch m.Before[opening] {
	case '%':
		// For example, the match 22123 starts inside an escape in %22123%22. Only escapes of ASCII from the
		// space upwards count, because many names start with two hex digits, as in LIKE '%david%'.
		return n > 1 && ' ' <= decoded && decoded < utf8.RuneSelf
	case '&':
		return n > 1 || startsWithNestedEscape(memory[:length])
	}
	// The match follows a backslash. For example, the match nanna starts inside the escape \n in "Dear\nanna".
	// The escapes \" and \/ do not count, because they decode to the character that was matched. Outside JSON,
	// a backslash before a name is probably literal, as in CORP\tom.
	return n > 1 && isAlphanumeric(memory[1]) && (len(m.Before)-len(bytes.TrimRight(m.Before, `\`)))%2 == 1 && m.dataLooksLikeJSON()
}

// dataLooksLikeJSON reports whether the searched data starts with a JSON string or object, possibly inside
// arrays.
func (m *Match) dataLooksLikeJSON() bool {
	rest := m.Before[min(m.indent, len(m.Before)):]
	rest = rest[countLeadingSpaceAndBrackets(rest):]
	return len(rest) > 0 && (rest[0] == '"' || rest[0] == '{')
}

// countLeadingSpaceAndBrackets returns the number of whitespace and "[" bytes at the start of data.
func countLeadingSpaceAndBrackets(data []byte) int {
	for i, c := range data {
		if c != ' ' && c != '[' && (c < '\t' || c > '\r') {
			return i
		}
	}
	return len(data)
}
