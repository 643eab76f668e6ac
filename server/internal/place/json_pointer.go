package place

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// reusableDecoder is a decoder with the memory that it reads from.
type reusableDecoder struct {
	source  bytes.Buffer
	decoder jsontext.Decoder
}

// parseArrayIndex returns the index that a token of a pointer stands for; −1 unless it is a number without a leading zero.
func parseArrayIndex(token string) int {
	if token == "" || token[0] < '0' || token[0] > '9' || token[0] == '0' && len(token) > 1 {
		return -1
	}
	if n, err := strconv.Atoi(token); err == nil {
		return n
	}
	return -1
}

// unquoteJSONString returns the text of a JSON string. It fails if that needs replacement characters.
func unquoteJSONString(quoted []byte) ([]byte, error) {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return quoted[1 : len(quoted)-1], nil
	}
	return jsontext.AppendUnquote(nil, quoted)
}
