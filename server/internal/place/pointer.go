package place

import (
	"bytes"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// finder finds values in JSON texts. It is reused, because one request may have thousands.
type finder struct {
	source  bytes.Buffer
	decoder jsontext.Decoder
}

var finders = sync.Pool{New: func() any { return new(finder) }}

// release returns the finder for reuse, unless it would keep a large text in memory.
func (f *finder) release() {
	const most = 1 << 20
	if f.source.Cap() <= most {
		finders.Put(f)
	}
}

// valueAt returns the value at a pointer in a JSON text, or nil if there is none. The value is a part of the text.
func (f *finder) valueAt(text []byte, at jsontext.Pointer) (jsontext.Value, error) {
	// Escapes make a pointer at most twice as long as the names that it follows. Without this shortcut, a very long
	// pointer would be decoded again for each of a request's tiny records, which takes seconds.
	if len(at) > 2*len(text) {
		return nil, nil
	}
	dec := &f.decoder
	f.source = *bytes.NewBuffer(text)
	dec.Reset(&f.source, Lenient)
	for want := range at.Tokens() {
		array := dec.PeekKind() == '['
		if !array && dec.PeekKind() != '{' {
			return nil, nil
		}
		index := arrayIndex(want)
		if array && index < 0 {
			return nil, nil
		}
		_, err := dec.ReadToken()
		for i := 0; ; i++ {
			if k := dec.PeekKind(); err != nil || k == ']' || k == '}' {
				return nil, err
			}
			if array && i == index {
				break
			}
			if !array {
				quoted, err := dec.ReadValue()
				if err != nil {
					return nil, err
				}
				if name, _ := unquote(quoted); string(name) == want {
					break
				}
			}
			err = dec.SkipValue()
		}
	}
	v, err := dec.ReadValue()
	if err != nil {
		return nil, err
	}
	end := int(dec.InputOffset())
	return text[end-len(v) : end : end], nil
}

// arrayIndex returns the index that a token of a pointer stands for; −1 unless it is a number without a leading zero.
func arrayIndex(token string) int {
	if token == "" || token[0] < '0' || token[0] > '9' || token[0] == '0' && len(token) > 1 {
		return -1
	}
	if n, err := strconv.Atoi(token); err == nil {
		return n
	}
	return -1
}

// unquote returns the text of a JSON string. It fails if that needs replacement characters.
func unquote(quoted []byte) ([]byte, error) {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return quoted[1 : len(quoted)-1], nil
	}
	return jsontext.AppendUnquote(nil, quoted)
}
