package search

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// This file decodes the escape sequences of JSON (\" \n \u00eb), URLs (%C3%AB) and HTML (&euml; &#235;). They
// are decoded wherever they occur, so that a search term is also found in malformed JSON, or in a record with
// the wrong media type.

// isEscapeStart reports whether c can start a JSON, URL or HTML escape sequence.
func isEscapeStart[C byte | rune](c C) bool { return c == '\\' || c == '%' || c == '&' }

// indexEscapeStart returns the first index i >= at where an escape sequence may start, or len(data) if there is
// none. It scans eight bytes at a time.
func indexEscapeStart(data []byte, at int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; at+1 < len(data); at++ {
		if !isEscapeStart(data[at]) && at+8 < len(data) {
			word := binary.LittleEndian.Uint64(data[at:])
			a, b, c := word^ones*'\\', word^ones*'%', word^ones*'&'
			// The lowest set bit of zeros marks the first byte of the word that is a backslash, % or &.
			zeros := ((a-ones)&^a | (b-ones)&^b | (c-ones)&^c) & tops
			if zeros == 0 {
				at += 7
				continue
			}
			at += bits.TrailingZeros64(zeros) / 8
		}

		if isEscapeStart(data[at]) && mayStartEscapeSequence(data[at:]) {
			return at
		}
	}
	return len(data)
}

// mayStartEscapeSequence is a cheap check before [decodeEscape]. It rules out most cases in which the backslash, % or & at
// data[0] starts no escape sequence.
func mayStartEscapeSequence(data []byte) bool {
	return data[0] == '\\' && shortEscapes[data[1]] != 0 ||
		len(data) > 2 && isEntityNameByte[data[1]] && isEntityNameByte[data[2]]
}

// decodeEscape decodes the escape sequence at the start of data, and returns its length. If there is none, it
// returns the first byte and 1. A percent escape decodes to a single byte. Any other escape decodes to a
// character whose UTF-8 encoding is no longer than the escape.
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

// percentEscapeLen is the length of a percent escape such as %40.
const percentEscapeLen = 3

// parseHexByte parses the two hexadecimal digits with which data begins.
func parseHexByte(data []byte) (rune, bool) {
	if len(data) < 2 {
		return 0, false
	}
	high, low := hexDigitValues[data[0]], hexDigitValues[data[1]]
	return rune(high)<<4 | rune(low), high|low < 16
}

// hexDigitValues maps each hexadecimal digit to its value, and any other byte to 16.
var hexDigitValues = func() (values [256]byte) {
	for c := range values {
		values[c] = 16
	}
	for value := range byte(16) {
		values["0123456789abcdef"[value]], values["0123456789ABCDEF"[value]] = value, value
	}
	return values
}()

// shortEscapes maps the second byte of a two-byte JSON escape, such as the n of \n, to the decoded byte.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// The lengths in bytes of a JSON escape such as \u00eb, and of two such escapes that form a surrogate pair.
const (
	unicodeEscapeLen       = 6
	surrogatePairEscapeLen = 2 * unicodeEscapeLen
)

// decodeJSONEscape decodes the JSON escape at the start of data, and returns its length. If the escape is
// invalid, it returns a backslash and 1.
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
