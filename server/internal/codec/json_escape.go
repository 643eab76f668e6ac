package codec

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// escapeQuotes appends the beginning of text as the content of a JSON string, and returns how many bytes of text that was.
// It is the fast path for JSON that was stored as text. It goes on for as long as there are eight more bytes, and only
// quotation marks and backslashes need an escape.
func escapeQuotes(b, text []byte) (_ []byte, done int) {
	at := len(b)
	b = slices.Grow(b, 2*len(text))[:at+2*len(text)]
	for done+8 <= len(text) {
		word := binary.LittleEndian.Uint64(text[done:])
		binary.LittleEndian.PutUint64(b[at:], word) // what follows the plain bytes is overwritten
		found := jsonEscapeMask(word)
		if found == 0 {
			at, done = at+8, done+8
			continue
		}
		plain := bits.TrailingZeros64(found) / 8
		at, done = at+plain, done+plain
		c := text[done]
		if c != '"' && c != '\\' {
			break
		}
		b[at], b[at+1] = '\\', c
		at, done = at+2, done+1
	}
	return b[:at], done
}
