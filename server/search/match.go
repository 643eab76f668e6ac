package search

import (
	"bytes"
	"unicode/utf8"
)

// Match is one occurrence of the search term, with the data before and after it. The slices may refer to an
// unescaped copy of the data, and are valid only until the next match. They need not be valid UTF-8.
//
// [Match.Partial] and [Match.Accented] detect false positives, so that the wrong record is not erased. A record
// can have a match at every byte, so for speed they decode only one level of escaping in the adjacent
// characters, and return true when in doubt. The search then yields the same occurrence again with more levels
// decoded.
type Match struct {
	Before, Found, After []byte

	indent int // number of leading whitespace and "[" bytes in the data, cached for dataLooksLikeJSON
}

// Partial reports whether the match may be only part of a longer token. That is the case if it is adjacent to a
// letter, digit or combining mark, as cus_17 is in cus_170, or if it lies inside an escape sequence, as 8217
// does in &#8217;. An adjacent character counts even if it is escaped.
func (m Match) Partial() bool {
	followsAlphanumeric := len(m.Before) > 0 && isAlphanumeric(m.Before[len(m.Before)-1])
	if followsAlphanumeric || len(m.After) > 0 && isAlphanumeric(m.After[0]) {
		return true // Fast path: the match is adjacent to an ASCII letter or digit.
	}
	return startsWithWordChar(m.After) || endsWithWordChar(m.Before) || m.startsInsideEscapeSequence() ||
		splitsUTF8Rune(m.Before, m.Found) || splitsUTF8Rune(m.Found, m.After)
}

// Accented reports whether the match may be followed by a combining character that changes its last letter. For
// example, a search for "Rene" also matches "René" if the é is stored as e plus a combining accent (NFD).
// Decomposed Korean syllables have the same problem.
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

// splitsUTF8Rune reports whether a multi-byte UTF-8 character starts in left and ends in right. That reveals a
// false match in which part of the character was read as a Windows-1252 letter.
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
		// The match follows a percent sign. In %22123%22 (a URL-encoded "123"), a match of 22123 is false,
		// because it starts inside the escape %22. Only %20 to %7F count as escapes here, so that david still
		// matches in LIKE '%david%'.
		return n > 1 && ' ' <= decoded && decoded < utf8.RuneSelf
	case '&':
		return n > 1 || startsWithNestedEscape(memory[:length])
	}

	// The match follows a backslash. In the JSON string "Dear\nanna", "nanna" is a false match, because its n
	// belongs to the escape \n. The escapes \" and \/ cause no false match, because they decode to their second
	// character. Outside JSON, a backslash is probably literal, so "tom" does match in CORP\tom.
	if n <= 1 || !isAlphanumeric(memory[1]) {
		return false
	}
	backslashes := len(m.Before) - len(bytes.TrimRight(m.Before, `\`))
	return backslashes%2 == 1 && m.dataLooksLikeJSON()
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
		isSpace := c == ' ' || '\t' <= c && c <= '\r'
		if !isSpace && c != '[' {
			return i
		}
	}
	return len(data)
}
