package search

import (
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/rangetable"
)

// This file decodes and classifies the characters on either side of a match, to detect word boundaries. Each
// character takes bounded time, whatever the data.

// deeplyEscaped is a placeholder for a character that was not decoded because it has several levels of
// escaping.
const deeplyEscaped rune = -1

// charClass classifies a character next to a match, to decide whether the match ends at a word boundary.
type charClass uint8

const (
	classSeparator charClass = iota
	// classJoiner is an invisible character that does not end a word, such as a soft hyphen or the zero-width
	// joiners in Persian names.
	classJoiner
	// classLetter is a letter or digit. Characters that could not be decoded also get this class, because they
	// might be letters.
	classLetter
	// classMark is a combining mark, which belongs to the preceding letter.
	classMark
	// classAccent is a character that can compose with the preceding letter to form a different one, such as a
	// combining accent or the rest of a Korean syllable.
	classAccent
)

func classifyRune(r rune) charClass {
	switch {
	case r >= utf8.RuneSelf:
		return charClasses()[r]
	case r == deeplyEscaped || isAlphanumeric(byte(r)):
		return classLetter
	}
	return classSeparator
}

// charClasses returns a lookup table with the class of every code point. Querying package unicode instead is
// ten times slower.
var charClasses = sync.OnceValue(func() []charClass {
	all := make([]charClass, unicode.MaxRune+1)
	for table, k := range map[*unicode.RangeTable]charClass{
		unicode.Cf:     classJoiner,
		unicode.Letter: classLetter,
		unicode.Digit:  classLetter,
		unicode.Mark:   classMark,
	} {
		rangetable.Visit(table, func(r rune) { all[r] = k })
	}

	const zeroWidthSpace, firstVowelJamo, lastFinalJamo = '\u200b', '\u1160', '\u11ff'
	all[zeroWidthSpace], all[utf8.RuneError] = classSeparator, classLetter
	for r := firstVowelJamo; r <= lastFinalJamo; r++ {
		all[r] = classAccent
	}

	for pair := range sharedFoldingTable().composing {
		if pair[0] == 0 {
			all[pair[1]] = classAccent
		}
	}
	return all
})

// decodeFirstRune decodes the first character of data, which may be escaped, and returns the number of bytes
// that it occupies.
func decodeFirstRune(data []byte) (r rune, length int) {
	if !isEscapeStart(data[0]) {
		return decodeUTF8OrWindows1252(data)
	}

	// Skip and count repeated backslashes. Each time JSON is nested in a JSON string, its backslashes are
	// doubled.
	doubled := 0
	for data[0] == '\\' && len(data) > 1 && data[1] == '\\' {
		data = data[1:]
		doubled++
		if doubled == maxLookaround {
			return deeplyEscaped, doubled
		}
	}

	r, length = decodeEscape(data)
	switch {
	case length == 1 && startsWithNestedEscape(data), length > 1 && isEscapeStart(r):
		r = deeplyEscaped
	case data[0] == '%' && r >= utf8.RuneSelf:
		r, length = decodePercentEncodedRune(data)
	}
	return r, doubled + length
}

// decodePercentEncodedRune decodes the percent-encoded character at the start of data, such as %C3%AB, and
// returns the number of bytes that it occupies.
func decodePercentEncodedRune(data []byte) (r rune, length int) {
	var memory [utf8.UTFMax]byte
	decoded := memory[:0]
	for ; len(data) > 0 && data[0] == '%' && !utf8.FullRune(decoded); data = data[percentEscapeLen:] {
		b, ok := parseHexByte(data[1:])
		if !ok {
			break
		}
		decoded = append(decoded, byte(b))
	}

	r, length = decodeUTF8OrWindows1252(decoded)
	return r, length * percentEscapeLen
}

// decodeUTF8OrWindows1252 decodes the first character of data as UTF-8. If that is invalid, it decodes the
// first byte as Windows-1252.
func decodeUTF8OrWindows1252(data []byte) (r rune, length int) {
	if r, length = utf8.DecodeRune(data); r == utf8.RuneError && length == 1 {
		r = charmap.Windows1252.DecodeByte(data[0])
	}
	return r, length
}

// startsWithNestedEscape reports whether data may start with an escape sequence that is itself partly escaped.
// An example is &eacute%3B, whose semicolon is percent-encoded.
func startsWithNestedEscape(data []byte) bool {
	for range maxEscapeDepth {
		data = data[1+len(leadingHTMLEntityName(data[1:])):]
		if len(data) == 0 || !isEscapeStart(data[0]) {
			return false
		}
		if decoded, n := decodeEscape(data); n > 1 {
			return canBePartOfEscape(decoded)
		}
	}
	return false
}

func canBePartOfEscape(r rune) bool {
	return r < utf8.RuneSelf && (isEntityNameByte[r] || r == ';' || isEscapeStart(r))
}

// decodeLastRune decodes the last character of data, which may be an HTML entity, and returns its length in
// bytes.
//
// For a JSON or URL escape it returns just the last byte, which is safe for finding word boundaries. For \"
// that byte is the right character. For %20 it is a digit, so at worst a boundary is missed.
func decodeLastRune(data []byte) (r rune, length int) {
	last := data[len(data)-1]
	if last >= utf8.RuneSelf {
		return decodeLastNonASCIIRune(data)
	}
	if last != ';' && last != '#' {
		return rune(last), 1
	}

	const maxNestedEntities = 5 // enough for a repeatedly escaped HTML entity such as &amp;amp;amp;amp;eacute;
	at := len(data) - 1
	for seen := 0; seen == 0 || at >= 0 && data[at] == ';' && seen < maxNestedEntities; seen++ {
		at -= len(trailingHTMLEntityName(data[:at])) + 1
	}
	if at >= 0 && isEscapeStart(data[at]) {
		switch decoded, n := decodeEscape(data[at:]); {
		case n > 1 && canBePartOfEscape(decoded):
			return deeplyEscaped, 1
		case at+n == len(data):
			return decoded, n
		}
	}
	return rune(last), 1
}

// decodeLastNonASCIIRune decodes the last character of data, whose last byte must not be ASCII. It tries UTF-8,
// and falls back to Windows-1252.
func decodeLastNonASCIIRune(data []byte) (r rune, length int) {
	if r, length = utf8.DecodeLastRune(data); length > 1 {
		return r, length
	}

	for stray := 1; stray < utf8.UTFMax && stray+percentEscapeLen <= len(data); stray++ {
		at := len(data) - stray - percentEscapeLen
		// Give up on a UTF-8 character that may be only partly percent-encoded, such as %C3 followed by the raw
		// byte 0xA9.
		if b, ok := parseHexByte(data[at+1:]); data[at] == '%' && ok && b >= utf8.RuneSelf {
			return deeplyEscaped, 1
		}
	}
	return charmap.Windows1252.DecodeByte(data[len(data)-1]), 1
}

// startsUnsupportedEscapeSequence reports whether the character first, followed by rest, encodes a non-ASCII
// letter in a notation that the search does not decode. Examples for é are =C3=A9 in email, and \xC3\xA9,
// \303\251 or %u00E9 in logs.
func startsUnsupportedEscapeSequence(first rune, rest []byte) bool {
	const leadByte = 0xc0 // UTF-8 lead bytes and the accented Latin-1 letters both start at 0xC0.
	if len(rest) < 2 {
		return false
	}

	switch {
	case first == '=':
		b, ok := parseHexByte(rest)
		return ok && b >= leadByte && rest[0] < 'a' && rest[1] < 'a'
	case first == '\\' && rest[0] == 'x':
		b, ok := parseHexByte(rest[1:])
		return ok && b >= leadByte
	case first == '\\' && rest[0] == '3':
		return len(rest) > 2 && hexDigitValues[rest[1]] < 8 && hexDigitValues[rest[2]] < 8
	case first == '%' && rest[0] == 'u':
		_, high := parseHexByte(rest[1:])
		_, low := parseHexByte(rest[min(len(rest), 3):])
		return high && low
	}
	return false
}
