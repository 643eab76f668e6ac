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

// firstByte has the byte with which the escapes of each escaping begin.
var firstByte = [...]byte{asJSON: '\\', asURL: '%', asForm: '%', asHTML: '&'}

// undo appends data without its escapes to an empty buffer. The buffer may be the memory of data, because no escape
// is shorter than what it means.
func (e escaping) undo(buffer, data []byte) []byte {
	for {
		plain := bytes.IndexByte(data, firstByte[e])
		if plain < 0 {
			plain = len(data)
		}
		buffer, data = append(buffer, data[:plain]...), data[plain:]
		if e == asForm {
			plusesToSpaces(buffer[len(buffer)-plain:])
		}
		if len(data) == 0 {
			return buffer
		}
		var n int
		buffer, n = e.undoFirst(buffer, data)
		data = data[n:]
	}
}

// undoFirst appends the meaning of the escape with which data begins, and returns the length of the escape.
func (e escaping) undoFirst(buffer, data []byte) ([]byte, int) {
	switch e {
	case asJSON:
		meant, n := jsonEscape(data)
		return utf8.AppendRune(buffer, meant), n
	case asHTML:
		meant, n := entity(data)
		return utf8.AppendRune(buffer, meant), n
	default:
		meant, n := percentEscape(data)
		return append(buffer, meant), n
	}
}

func plusesToSpaces(data []byte) {
	for i, c := range data {
		if c == '+' {
			data[i] = ' '
		}
	}
}

// percentEscape returns the meaning and the length of the escape with which data begins. A percent sign that begins
// no valid escape means itself.
func percentEscape(data []byte) (meant byte, length int) {
	const escape = len("%40")
	var decoded [1]byte
	if len(data) >= escape {
		if _, err := hex.Decode(decoded[:], data[1:escape]); err == nil {
			return decoded[0], escape
		}
	}
	return '%', 1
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
