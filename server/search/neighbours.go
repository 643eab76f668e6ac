package search

import (
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/rangetable"
)

// This file reads the characters on either side of a match, each in a time that does not depend on the data.

// deeplyEscaped stands for a character that is behind several levels of escapes.
const deeplyEscaped rune = -1

// charClass says what a character does next to a match.
type charClass uint8

const (
	classSeparator charClass = iota
	classJoiner              // it is invisible and does not end a word, like a soft hyphen or the joiners in Persian names
	classLetter              // or a digit, or hidden, or U+FFFD, which programs write for a letter that they could not decode
	classMark                // it belongs to the letter before it
	classAccent              // it can make another letter of that, as the rest of a Korean syllable can too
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

// charClasses has the kind of each character. The tables of package unicode are ten times as slow.
var charClasses = sync.OnceValue(func() []charClass {
	all := make([]charClass, unicode.MaxRune+1)
	for table, k := range map[*unicode.RangeTable]charClass{unicode.Cf: classJoiner, unicode.Letter: classLetter, unicode.Digit: classLetter, unicode.Mark: classMark} {
		rangetable.Visit(table, func(r rune) { all[r] = k })
	}
	const zeroWidthSpace, firstVowelJamo, lastFinalJamo = '\u200b', '\u1160', '\u11ff'
	all[zeroWidthSpace], all[utf8.RuneError] = classSeparator, classLetter
	for r := firstVowelJamo; r <= lastFinalJamo; r++ {
		all[r] = classAccent
	}
	for pair := range letterVariants().composing {
		if pair[0] == 0 {
			all[pair[1]] = classAccent
		}
	}
	return all
})

// firstCharacter returns the character with which data begins, which may be escaped, and its length there.
func firstCharacter(data []byte) (r rune, length int) {
	if !isEscapeStart(data[0]) {
		return decodeUTF8OrWindows1252(data)
	}
	doubled := 0 // each level of JSON doubles the backslashes of the one inside it
	for data[0] == '\\' && len(data) > 1 && data[1] == '\\' {
		if data, doubled = data[1:], doubled+1; doubled == maxLookaround {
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

// decodePercentEncodedRune is [firstCharacter] for data that begins with a percent escape.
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

// decodeUTF8OrWindows1252 is [utf8.DecodeRune], but takes a stray byte for a character of windows-1252.
func decodeUTF8OrWindows1252(data []byte) (r rune, length int) {
	if r, length = utf8.DecodeRune(data); r == utf8.RuneError && length == 1 {
		r = charmap.Windows1252.DecodeByte(data[0])
	}
	return r, length
}

// startsWithNestedEscape reports whether data may begin with an escape of which a later part is escaped, as &eacute%3B does.
func startsWithNestedEscape(data []byte) bool {
	for range maxEscapeDepth {
		data = data[1+len(leadingEntityName(data[1:])):]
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

// lastCharacter returns the character with which data ends, and its length there. Of the escapes it needs to know only
// entities: any other ends in a letter or a digit, and so counts as one, or in the character that it means.
func lastCharacter(data []byte) (r rune, length int) {
	last := data[len(data)-1]
	if last >= utf8.RuneSelf {
		return lastNonASCIICharacter(data)
	}
	if last != ';' && last != '#' {
		return rune(last), 1
	}
	const maxNestedEntities = 5 // as in &amp;amp;amp;amp;eacute;
	at := len(data) - 1
	for seen := 0; seen == 0 || at >= 0 && data[at] == ';' && seen < maxNestedEntities; seen++ {
		at -= len(trailingEntityName(data[:at])) + 1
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

// lastNonASCIICharacter is [lastCharacter] for data whose last byte is not ASCII.
func lastNonASCIICharacter(data []byte) (r rune, length int) {
	if r, length = utf8.DecodeLastRune(data); length > 1 {
		return r, length
	}
	for stray := 1; stray < utf8.UTFMax && stray+percentEscapeLen <= len(data); stray++ {
		at := len(data) - stray - percentEscapeLen
		if b, ok := parseHexByte(data[at+1:]); data[at] == '%' && ok && b >= utf8.RuneSelf { // an earlier byte of the character
			return deeplyEscaped, 1
		}
	}
	return charmap.Windows1252.DecodeByte(data[len(data)-1]), 1
}

// isUnsupportedLetterEscape reports whether a character and what follows it begin a letter outside of ASCII, in a notation that
// the search does not decode: =C3=A9 in a mail, and \xC3\xA9, \303\251 or %u00E9 in a log.
func isUnsupportedLetterEscape(first rune, rest []byte) bool {
	const leadByte = 0xc0 // of UTF-8, and the first letter of Latin-1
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
