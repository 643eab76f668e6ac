package search

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// escaping is a way to write characters. Its escapes are undone wherever they occur, without parsing the data, so
// that a text is also found in broken JSON, or under a wrong media type. What is not a valid escape stays as it is.
type escaping uint8

const (
	asJSON escaping = iota // \" \n \u00eb
	asURL                  // %C3%AB
	asForm                 // %C3%AB, and + for a space
	asHTML                 // &euml; &#235; &#xEB;
)

// undo appends data without its escapes to an empty buffer. The buffer may be the memory of data, because no escape
// is shorter than what it means.
func (e escaping) undo(buffer, data []byte) []byte {
	switch e {
	case asJSON:
		return undoEach(buffer, data, '\\', jsonEscape)
	case asHTML:
		return undoEach(buffer, data, '&', entity)
	default:
		return undoPercents(buffer, data, e == asForm)
	}
}

func undoPercents(buffer, data []byte, plusIsSpace bool) []byte {
	for i := 0; i < len(data); i++ {
		c := data[i]
		if c == '+' && plusIsSpace {
			c = ' '
		} else if c == '%' && i+2 < len(data) {
			var meant [1]byte
			if _, err := hex.Decode(meant[:], data[i+1:i+3]); err == nil {
				c, i = meant[0], i+2
			}
		}
		buffer = append(buffer, c)
	}
	return buffer
}

// undoEach replaces each escape that begins with the byte first by the character that parse returns for it.
func undoEach(buffer, data []byte, first byte, parse func([]byte) (meant rune, length int)) []byte {
	for {
		at := bytes.IndexByte(data, first)
		if at < 0 {
			return append(buffer, data...)
		}
		meant, n := parse(data[at:])
		buffer, data = utf8.AppendRune(append(buffer, data[:at]...), meant), data[at+n:]
	}
}

// The lengths of \u00eb, and of a surrogate pair.
const (
	unitEscape        = 6
	longestJSONEscape = 2 * unitEscape
)

// jsonEscape returns the meaning and the length of the escape with which data begins. A backslash that begins no
// valid escape means itself.
func jsonEscape(data []byte) (meant rune, length int) {
	const letters, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	if len(data) > 1 {
		if i := strings.IndexByte(letters, data[1]); i >= 0 {
			return rune(meanings[i]), 2
		}
	}
	first, ok := codeUnit(data)
	if !ok {
		return '\\', 1
	}
	if !utf16.IsSurrogate(first) {
		return first, unitEscape
	}
	second, _ := codeUnit(data[unitEscape:])
	if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
		return pair, longestJSONEscape
	}
	return '\\', 1
}

// codeUnit parses an escape such as \u00eb at the beginning of data.
func codeUnit(data []byte) (rune, bool) {
	var unit [2]byte
	if len(data) < unitEscape || data[0] != '\\' || data[1] != 'u' {
		return 0, false
	}
	if _, err := hex.Decode(unit[:], data[2:unitEscape]); err != nil {
		return 0, false
	}
	return rune(unit[0])<<8 | rune(unit[1]), true
}
