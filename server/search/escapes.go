package search

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// This file parses the escapes of JSON (\" \n \u00eb), of URLs (%C3%AB) and of HTML (&euml; &#235;). They count wherever
// they occur, so that a text is also found in broken JSON, or under a wrong media type.

// isEscapeStart reports whether an escape can begin with a character.
func isEscapeStart[C byte | rune](c C) bool { return c == '\\' || c == '%' || c == '&' }

// indexEscapeStart returns the first index from at on where an escape may begin, or the length of data. It looks at eight
// bytes at a time.
func indexEscapeStart(data []byte, at int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; at+1 < len(data); at++ {
		if !isEscapeStart(data[at]) && at+8 < len(data) {
			word := binary.LittleEndian.Uint64(data[at:])
			a, b, c := word^ones*'\\', word^ones*'%', word^ones*'&'
			zeros := ((a-ones)&^a | (b-ones)&^b | (c-ones)&^c) & tops // the lowest bit marks the first zero byte
			if zeros == 0 {
				at += 7
				continue
			}
			at += bits.TrailingZeros64(zeros) / 8
		}
		if isEscapeStart(data[at]) && mayBeEscape(data[at:]) {
			return at
		}
	}
	return len(data)
}

// mayBeEscape rules out most openings that begin no escape, and is quicker than [escapeAt].
func mayBeEscape(data []byte) bool {
	return data[0] == '\\' && shortEscapes[data[1]] != 0 || len(data) > 2 && isEntityNameByte[data[1]] && isEntityNameByte[data[2]]
}

// decodeEscape returns the meaning and the length of the escape with which data begins. If there is none, the first byte
// means itself. A percent escape means a byte, and any other a character that is no longer than the escape.
func decodeEscape(data []byte) (decoded rune, length int) {
	switch data[0] {
	case '\\':
		return decodeJSONEscape(data)
	case '&':
		return decodeHTMLEntity(data)
	case '%':
		if b, ok := parseHexByte(data[1:]); ok {
			return b, percentEscapeLen
		}
	}
	return rune(data[0]), 1
}

// percentEscapeLen is the length of %40.
const percentEscapeLen = 3

// parseHexByte parses the two hexadecimal digits with which data begins.
func parseHexByte(data []byte) (rune, bool) {
	if len(data) < 2 {
		return 0, false
	}
	high, low := hexDigitValues[data[0]], hexDigitValues[data[1]]
	return rune(high)<<4 | rune(low), high|low < 16
}

// hexDigitValues has the value of each hexadecimal digit, and 16 for any other byte.
var hexDigitValues = func() (values [256]byte) {
	for c := range values {
		values[c] = 16
	}
	for value := range byte(16) {
		values["0123456789abcdef"[value]], values["0123456789ABCDEF"[value]] = value, value
	}
	return values
}()

// shortEscapes has the meaning of each character that makes an escape with a backslash before it.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// The lengths of \u00eb, and of a surrogate pair.
const (
	unicodeEscapeLen       = 6
	surrogatePairEscapeLen = 2 * unicodeEscapeLen
)

// decodeJSONEscape returns the meaning and the length of the escape with which data begins. A backslash that begins no
// valid escape means itself.
func decodeJSONEscape(data []byte) (decoded rune, length int) {
	if len(data) > 1 && shortEscapes[data[1]] != 0 {
		return rune(shortEscapes[data[1]]), 2
	}
	first, ok := parseUnicodeEscape(data)
	if !ok {
		return '\\', 1
	}
	if !utf16.IsSurrogate(first) {
		return first, unicodeEscapeLen
	}
	second, _ := parseUnicodeEscape(data[unicodeEscapeLen:])
	if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
		return pair, surrogatePairEscapeLen
	}
	return '\\', 1
}

// parseUnicodeEscape parses an escape such as \u00eb at the beginning of data.
func parseUnicodeEscape(data []byte) (rune, bool) {
	if len(data) < unicodeEscapeLen || data[0] != '\\' || data[1] != 'u' {
		return 0, false
	}
	high, okHigh := parseHexByte(data[2:])
	low, okLow := parseHexByte(data[4:])
	return high<<8 | low, okHigh && okLow
}
