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

// maxEntityNameLen is the length of the longest name of an entity, CounterClockwiseContourIntegral.
const maxEntityNameLen = 31

// decodeHTMLEntity returns the meaning and the length of the HTML entity with which data begins. An ampersand that begins no
// entity means itself. An entity must end in a semicolon: browsers also take &reg without one, but then the query
// a=1&regina@example.org would lose its address.
func decodeHTMLEntity(data []byte) (decoded rune, length int) {
	name := leadingEntityName(data[1:])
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

// leadingEntityName returns the beginning of data as far as it could be the name or the number of an entity.
func leadingEntityName(data []byte) []byte {
	data = data[:min(len(data), maxEntityNameLen)]
	for i, c := range data {
		if !isEntityNameByte[c] {
			return data[:i]
		}
	}
	return data
}

// trailingEntityName is [nameAt] for the end of data.
func trailingEntityName(data []byte) []byte {
	start := len(data)
	for start > max(len(data)-maxEntityNameLen, 0) && isEntityNameByte[data[start-1]] {
		start--
	}
	return data[start:]
}

// isEntityNameByte has the bytes that can stand between the & and the ; of an entity.
var isEntityNameByte = func() (set [256]bool) {
	for c := range set {
		set[c] = isAlphanumeric(byte(c)) || c == '#'
	}
	return set
}()

func isAlphanumeric(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' }

// decodeNumericEntity returns the character with a number such as 235 or xEB, or 0 if there is none.
func decodeNumericEntity(digits []byte) rune {
	base, r := rune(10), rune(0)
	if digits[0] == 'x' || digits[0] == 'X' {
		base, digits = 16, digits[1:]
	}
	for _, c := range digits {
		digit := rune(hexDigitValues[c])
		if r = r*base + digit; digit >= base || r > unicode.MaxRune {
			return 0
		}
	}
	switch {
	case !utf8.ValidRune(r):
		return 0
	case 0x80 <= r && r <= 0x9f: // HTML gives these numbers the meaning that they have in windows-1252
		return charmap.Windows1252.DecodeByte(byte(r))
	}
	return r
}

// entityNames are HTML's names for single characters. Package html does not list them, and takes too long for each
// name to be asked about a record that is full of unknown ones.
//
//go:embed entities.txt
var entityNames string

// entitiesByName returns the character that each name of an entity stands for.
var entitiesByName = sync.OnceValue(func() map[string]rune {
	meanings := map[string]rune{}
	for name := range strings.FieldsSeq(entityNames) {
		meanings[name], _ = utf8.DecodeRuneInString(html.UnescapeString("&" + name + ";"))
	}
	return meanings
})
