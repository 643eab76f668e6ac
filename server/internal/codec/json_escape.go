package codec

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// escapeQuotes appends a JSON-escaped prefix of text to b, and returns how many bytes of text it consumed. It
// is the fast path for JSON that was stored as a string, and escapes only quotation marks and backslashes. It
// stops at a control character or non-ASCII byte, or when fewer than eight bytes remain.
func escapeQuotes(b, text []byte) (_ []byte, consumed int) {
	at := len(b)
	b = slices.Grow(b, 2*len(text))[:at+2*len(text)]
	for consumed+8 <= len(text) {
		word := binary.LittleEndian.Uint64(text[consumed:])
		// Copy all eight bytes optimistically. If one needs escaping, the output from that byte on is
		// overwritten.
		binary.LittleEndian.PutUint64(b[at:], word)
		found := maskBytesNeedingJSONEscape(word)
		if found == 0 {
			at, consumed = at+8, consumed+8
			continue
		}

		plain := bits.TrailingZeros64(found) / 8
		at, consumed = at+plain, consumed+plain
		c := text[consumed]
		if c != '"' && c != '\\' {
			break
		}

		b[at], b[at+1] = '\\', c
		at, consumed = at+2, consumed+1
	}
	return b[:at], consumed
}
