// Package quickjson reads ordinary JSON several times as fast as encoding/json/jsontext, which keeps the state for
// streaming and for error messages. It only ever confirms. If it meets an error or anything unusual, it gives up, and
// the caller must ask jsontext.
//
// This package is an implementation detail of oncelog, and can change in any release.
package quickjson

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// The package gives up beyond these limits, which bound its stack and its search for a repeated name.
const (
	maxDepth = 32
	maxNames = 128 // in one object
)

// Each function whose name begins with "skip" takes the index at which something begins in the text. It returns the
// index after it, or gaveUp.
const gaveUp = -1

// IsStrict reports whether text is certainly one JSON value without invalid UTF-8, unpaired surrogates, repeated
// names or deep nesting. A result of false proves nothing.
func IsStrict(text []byte) bool {
	end := skipValue(text, skipSpace(text, 0), 0)
	return end != gaveUp && skipSpace(text, end) == len(text)
}

// byteAt returns 0 outside the text, also at gaveUp. No JSON has that byte, so callers need no check of their own.
func byteAt(text []byte, i int) byte {
	if uint(i) < uint(len(text)) { // a negative index is meant to become too large
		return text[i]
	}
	return 0
}

func skipSpace(text []byte, i int) int {
	for {
		if c := byteAt(text, i); c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return i
		}
		i++
	}
}

func skipValue(text []byte, i, depth int) int {
	switch byteAt(text, i) {
	case '"':
		return skipString(text, i)
	case '{':
		return skipObject(text, i, depth+1)
	case '[':
		return skipArray(text, i, depth+1)
	case 't':
		return skipLiteral(text, i, "true")
	case 'f':
		return skipLiteral(text, i, "false")
	case 'n':
		return skipLiteral(text, i, "null")
	}
	return skipNumber(text, i)
}

func skipLiteral(text []byte, i int, literal string) int {
	if end := i + len(literal); end <= len(text) && string(text[i:end]) == literal {
		return end
	}
	return gaveUp
}

func skipArray(text []byte, i, depth int) int {
	if depth > maxDepth {
		return gaveUp
	}
	if i = skipSpace(text, i+1); byteAt(text, i) == ']' {
		return i + 1
	}

	for {
		switch i = skipSpace(text, skipValue(text, i, depth)); byteAt(text, i) {
		case ',':
			i = skipSpace(text, i+1)
		case ']':
			return i + 1
		default:
			return gaveUp
		}
	}
}

// skipObject compares only the hashes of the names, so it also gives up if two of them collide.
func skipObject(text []byte, i, depth int) int {
	if depth > maxDepth {
		return gaveUp
	}
	if i = skipSpace(text, i+1); byteAt(text, i) == '}' {
		return i + 1
	}

	var hashes [maxNames]uint32
	for n := range hashes {
		i, hashes[n] = skipName(text, i)
		if i = skipSpace(text, i); byteAt(text, i) != ':' || slices.Contains(hashes[:n], hashes[n]) {
			return gaveUp
		}

		switch i = skipSpace(text, skipValue(text, skipSpace(text, i+1), depth)); byteAt(text, i) {
		case ',':
			i = skipSpace(text, i+1)
		case '}':
			return i + 1
		default:
			return gaveUp
		}
	}
	return gaveUp
}

// skipName also returns a hash of the name. It gives up at an escape, with which one name has several spellings.
func skipName(text []byte, i int) (end int, hash uint32) {
	if byteAt(text, i) != '"' {
		return gaveUp, 0
	}

	name := text[i+1:]
	var allBits byte
	for n, c := range name {
		if c == '"' && (allBits < utf8.RuneSelf || utf8.Valid(name[:n])) {
			return i + n + len(`""`), hash
		}
		if c == '"' || c == '\\' || c < ' ' {
			break
		}
		hash = hash*257 + uint32(c)
		allBits |= c
	}
	return gaveUp, 0
}

func skipString(text []byte, i int) int {
	for i++; i != gaveUp; {
		switch i = skipPlainASCII(text, i); byteAt(text, i) {
		case '"':
			return i + 1
		case '\\':
			i = skipEscape(text, i)
		default:
			i = skipNonASCII(text, i)
		}
	}
	return gaveUp
}

// skipPlainASCII skips the ASCII characters that stand for themselves in a string, eight at a time.
func skipPlainASCII(text []byte, i int) int {
	const eachByte, highBits = 0x0101010101010101, 0x8080808080808080
	for ; i+8 <= len(text); i += 8 {
		// A subtraction sets the high bit of each ASCII byte that is too small for it, and XOR makes a sought byte 0.
		// The borrow can also mark later bytes, but only the first mark counts.
		word := binary.LittleEndian.Uint64(text[i:])
		controls := word - eachByte*' '
		quotes := (word ^ eachByte*'"') - eachByte
		backslashes := (word ^ eachByte*'\\') - eachByte
		if marks := (word | controls | quotes | backslashes) & highBits; marks != 0 {
			return i + bits.TrailingZeros64(marks)/8
		}
	}

	for ; i < len(text); i++ {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			break
		}
	}
	return i
}

// skipNonASCII skips one or more characters beyond ASCII.
func skipNonASCII(text []byte, i int) int {
	end := i
	for byteAt(text, end) >= utf8.RuneSelf {
		end++
	}
	if end == i || !utf8.Valid(text[i:end]) {
		return gaveUp
	}
	return end
}

func skipEscape(text []byte, i int) int {
	switch byteAt(text, i+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return i + 2
	}

	first, ok := unicodeEscapeAt(text, i)
	if !ok {
		return gaveUp
	}
	if !utf16.IsSurrogate(first) {
		return i + unicodeEscapeLen
	}

	second, ok := unicodeEscapeAt(text, i+unicodeEscapeLen)
	if !ok || utf16.DecodeRune(first, second) == utf8.RuneError {
		return gaveUp
	}
	return i + 2*unicodeEscapeLen
}

const unicodeEscapeLen = len(`\u0000`)

func unicodeEscapeAt(text []byte, i int) (_ rune, ok bool) {
	if i+unicodeEscapeLen > len(text) || text[i] != '\\' || text[i+1] != 'u' {
		return 0, false
	}
	code, err := strconv.ParseUint(string(text[i+2:i+unicodeEscapeLen]), 16, 16)
	return rune(code), err == nil
}

func skipNumber(text []byte, i int) int {
	if byteAt(text, i) == '-' {
		i++
	}
	if byteAt(text, i) == '0' {
		i++
	} else {
		i = skipDigits(text, i)
	}

	if byteAt(text, i) == '.' {
		i = skipDigits(text, i+1)
	}

	if c := byteAt(text, i); c != 'e' && c != 'E' {
		return i
	}
	if sign := byteAt(text, i+1); sign == '+' || sign == '-' {
		i++
	}
	return skipDigits(text, i+1)
}

// skipDigits skips one or more digits.
func skipDigits(text []byte, i int) int {
	end := i
	for byteAt(text, end)-'0' <= 9 {
		end++
	}
	if end == i {
		return gaveUp
	}
	return end
}
