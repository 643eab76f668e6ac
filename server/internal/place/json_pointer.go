package place

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"unicode/utf8"
)

// reusableDecoder pairs a JSON decoder with its input buffer, so that both can be reused without allocating.
type reusableDecoder struct {
	source  bytes.Buffer
	decoder jsontext.Decoder
}

// parseArrayIndex parses a JSON pointer token as an array index. It returns -1 unless the token is a
// non-negative integer without leading zeros.
func parseArrayIndex(token string) int {
	startsWithDigit := token != "" && '0' <= token[0] && token[0] <= '9'
	leadingZero := len(token) > 1 && token[0] == '0'
	if !startsWithDigit || leadingZero {
		return -1
	}
	if n, err := strconv.Atoi(token); err == nil {
		return n
	}
	return -1
}

// unquoteJSONString decodes a quoted JSON string, and fails if it contains invalid Unicode. The result may
// alias quoted.
func unquoteJSONString(quoted []byte) ([]byte, error) {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return quoted[1 : len(quoted)-1], nil
	}
	return jsontext.AppendUnquote(nil, quoted)
}
