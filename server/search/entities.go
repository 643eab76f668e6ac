package search

import (
	_ "embed"
	"html"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// maxEntityNameLen is the length of the longest HTML entity name, CounterClockwiseContourIntegral.
const maxEntityNameLen = 31

// decodeHTMLEntity decodes the HTML entity at the start of data, and returns its length. It returns ('&', 1) if
// there is no valid entity. Unlike a browser, it requires the closing semicolon. Otherwise the &reg in
// a=1&regina@example.org would be decoded, which would destroy the email address.
func decodeHTMLEntity(data []byte) (decoded rune, length int) {
	name := leadingHTMLEntityName(data[1:])
	end := 1 + len(name)
	if len(name) < 2 || end == len(data) || data[end] != ';' {
		return '&', 1
	}

	if name[0] == '#' {
		decoded = decodeNumericEntity(name[1:])
	} else {
		decoded = entitiesByName()[string(name)]
	}
	if decoded == 0 {
		return '&', 1
	}
	return decoded, end + 1
}

// leadingHTMLEntityName returns the longest prefix of data that could be the name or number of an HTML entity.
func leadingHTMLEntityName(data []byte) []byte {
	data = data[:min(len(data), maxEntityNameLen)]
	for i, c := range data {
		if !isEntityNameByte[c] {
			return data[:i]
		}
	}
	return data
}

// trailingHTMLEntityName returns the longest suffix of data that could be the name or number of an HTML entity.
func trailingHTMLEntityName(data []byte) []byte {
	start := len(data)
	for start > max(len(data)-maxEntityNameLen, 0) && isEntityNameByte[data[start-1]] {
		start--
	}
	return data[start:]
}

// isEntityNameByte is true for the bytes that can appear between the & and the ; of an HTML entity.
var isEntityNameByte = func() (set [256]bool) {
	for c := range set {
		set[c] = isAlphanumeric(byte(c)) || c == '#'
	}
	return set
}()

func isAlphanumeric(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' }

// decodeNumericEntity returns the character for the digits of a numeric HTML entity, such as "235" or "xEB". It
// returns 0 if they are invalid.
func decodeNumericEntity(digits []byte) rune {
	base, r := rune(10), rune(0)
	if digits[0] == 'x' || digits[0] == 'X' {
		base, digits = 16, digits[1:]
	}
	for _, c := range digits {
		digit := rune(hexDigitValues[c])
		r = r*base + digit
		if digit >= base || r > unicode.MaxRune {
			return 0
		}
	}

	switch {
	case !utf8.ValidRune(r):
		return 0
	case 0x80 <= r && r <= 0x9f: // HTML interprets this range as Windows-1252.
		return charmap.Windows1252.DecodeByte(byte(r))
	}
	return r
}

// entityNames lists the names of the HTML entities that stand for a single character. Package html does not
// export its table, and calling it for each name would be too slow on a record full of unknown names.
//
//go:embed entities.txt
var entityNames string

// entitiesByName returns a map from HTML entity names to their characters, which is built on first use.
var entitiesByName = sync.OnceValue(func() map[string]rune {
	meanings := map[string]rune{}
	for name := range strings.FieldsSeq(entityNames) {
		meanings[name], _ = utf8.DecodeRuneInString(html.UnescapeString("&" + name + ";"))
	}
	return meanings
})
