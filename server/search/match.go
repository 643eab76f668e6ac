package search

import (
	"bytes"
	"unicode/utf8"
)

// Match is one occurrence of a text. Its parts may have had their escapes undone, and are valid until the next match.
// They are not UTF-8 if the data is not.
//
// A record can have a match at each byte, so the methods look only at the nearest characters, and through one level of
// escapes. If a neighbour is escaped more deeply, they report true, because an erasure must not guess. The same
// occurrence then comes again with that level undone.
type Match struct {
	Before, Found, After []byte

	indent int // so many bytes at the beginning of the data are known to be blanks or [
}

// Partial reports whether the match may be a part of something else: it adjoins a letter, a digit or a combining
// mark, as cus_17 does in cus_170, or it lies in an escape, as 8217 does in &#8217;. A neighbour counts however it is
// written.
func (m Match) Partial() bool {
	if len(m.Before) > 0 && isAlphanumeric(m.Before[len(m.Before)-1]) || len(m.After) > 0 && isAlphanumeric(m.After[0]) {
		return true // the usual case, and the quickest
	}
	return startsWithWordChar(m.After) || endsWithWordChar(m.Before) || m.beginsInEscape() ||
		splitsUTF8Rune(m.Before, m.Found) || splitsUTF8Rune(m.Found, m.After)
}

// Accented reports whether what follows the match may make another character of its last one. Rene is such a match in
// a decomposed René, and so is 하나 in a decomposed 하난. In their composed forms, these names do not have the text at all.
func (m Match) Accented() bool {
	last, _ := utf8.DecodeLastRune(m.Found)
	for rest, seen := m.After, 0; len(rest) > 0 && seen < maxLookaround; seen++ {
		r, n := firstCharacter(rest)
		switch kind := classifyRune(r); {
		case kind == classAccent, kind == classMark && seen == 0 && letterVariants().composing[[2]rune{last, r}]:
			return true
		case kind != classMark:
			return r == deeplyEscaped
		}
		rest = rest[n:]
	}
	return false
}

// maxLookaround is how many marks or invisible characters are looked past.
const maxLookaround = 8

// startsWithWordChar reports whether the first visible character of data may belong to a word.
func startsWithWordChar(data []byte) bool {
	for seen := 0; len(data) > 0; seen++ {
		r, n := firstCharacter(data)
		if kind := classifyRune(r); kind != classJoiner || seen == maxLookaround {
			return kind != classSeparator || isUnsupportedLetterEscape(r, data[n:])
		}
		data = data[n:]
	}
	return false
}

// endsWithWordChar reports whether the last visible character of data may belong to a word.
func endsWithWordChar(data []byte) bool {
	for seen := 0; len(data) > 0; seen++ {
		r, n := lastCharacter(data)
		if kind := classifyRune(r); kind != classJoiner || seen == maxLookaround {
			return kind != classSeparator
		}
		data = data[:len(data)-n]
	}
	return false
}

// splitsUTF8Rune reports whether a character of UTF-8 begins in left and ends in right. A match in windows-1252 can
// have such an edge in binary data that also has UTF-8.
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

// beginsInEscape reports whether the match begins inside an escape.
func (m *Match) beginsInEscape() bool {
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
	case '%': // as 22123 does in %22123%22. Other bytes look like the beginning of many names, as in LIKE '%david%'.
		return n > 1 && ' ' <= decoded && decoded < utf8.RuneSelf
	case '&':
		return n > 1 || startsWithNestedEscape(memory[:length])
	}
	// As nanna does in "Dear\nanna". The escapes of a quote or a slash mean what they show. Outside of JSON, a backslash
	// before a name is more likely what it seems, as in CORP\tom.
	return n > 1 && isAlphanumeric(memory[1]) && (len(m.Before)-len(bytes.TrimRight(m.Before, `\`)))%2 == 1 && m.dataLooksLikeJSON()
}

// dataLooksLikeJSON reports whether the data begins like JSON that has strings.
func (m *Match) dataLooksLikeJSON() bool {
	rest := m.Before[min(m.indent, len(m.Before)):]
	rest = rest[countLeadingSpaceAndBrackets(rest):]
	return len(rest) > 0 && (rest[0] == '"' || rest[0] == '{')
}

// countLeadingSpaceAndBrackets returns the number of blanks and opening brackets with which data begins.
func countLeadingSpaceAndBrackets(data []byte) int {
	for i, c := range data {
		if c != ' ' && c != '[' && (c < '\t' || c > '\r') {
			return i
		}
	}
	return len(data)
}
