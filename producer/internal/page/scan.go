package page

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

const whitespace = " \t\r\n"

// scanner reads JSON whose layout is known. After anything unexpected it has failed, and its results mean nothing.
type scanner struct {
	rest   []byte
	failed bool

	stamp     string // of the previous record: the records of a batch mostly have the same timestamp
	unescaped []byte // the memory of the last text that had escapes
	values    *valueReader
}

// valueReader finds the end of a record's JSON value, and checks it.
type valueReader struct {
	from    bytes.Buffer
	decoder jsontext.Decoder
}

func (s *scanner) fail() { s.rest, s.failed = nil, true }

// ended reports whether all of the input was as expected.
func (s *scanner) ended() bool { return !s.failed && len(bytes.TrimLeft(s.rest, whitespace)) == 0 }

// skip reads a literal if it comes next.
func (s *scanner) skip(literal string) bool {
	if len(s.rest) < len(literal) || string(s.rest[:len(literal)]) != literal {
		return false
	}
	s.rest = s.rest[len(literal):]
	return true
}

// want reads a literal that must come next.
func (s *scanner) want(literal string) *scanner {
	if !s.skip(literal) {
		s.fail()
	}
	return s
}

// element reports whether an array goes on after n elements. It reads the comma or the closing bracket.
func (s *scanner) element(n int) bool {
	if s.skip("]") {
		return false
	}
	if n > 0 {
		s.want(",")
	}
	return !s.failed
}

// number reads an integer that is not negative.
func (s *scanner) number() (n int64) {
	const maxDigits = 18 // so that it cannot overflow
	i := 0
	for ; i < len(s.rest) && s.rest[i]-'0' <= 9; i++ {
		n = n*10 + int64(s.rest[i]-'0')
	}
	if i == 0 || i > maxDigits || i > 1 && s.rest[0] == '0' {
		s.fail()
		return 0
	}
	s.rest = s.rest[i:]
	return n
}

// shortEscapes has the byte that a backslash and a second byte stand for, or 0.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// text reads a string, and returns its content. That is valid until the next call.
func (s *scanner) text() []byte {
	quoted := s.rest
	in, out := s.want(`"`).rest, s.unescaped[:0]
	for hasCodes := false; ; in = in[2:] {
		n := plainLen(in)
		plain := in[:n]
		switch in = in[n:]; {
		case len(in) > 0 && in[0] == '"':
			s.rest = in[1:]
			if hasCodes {
				return s.unquote(quoted[:len(quoted)-len(s.rest)])
			}
			if len(out) > 0 {
				s.unescaped = append(out, plain...)
				plain = s.unescaped
			}
			if !utf8.Valid(plain) {
				s.fail()
			}
			return plain
		case len(in) < 2 || in[0] != '\\':
			s.fail()
			return nil
		}
		c := shortEscapes[in[1]]
		out, hasCodes = append(append(out, plain...), c), hasCodes || c == 0
	}
}

// unquote is for the rare strings with escapes such as \u001b.
func (s *scanner) unquote(quoted []byte) []byte {
	var err error
	if s.unescaped, err = jsontext.AppendUnquote(s.unescaped[:0], quoted); err != nil {
		s.fail()
	}
	return s.unescaped
}

// plainLen returns how many bytes come before the first quotation mark, backslash or control character. It looks at eight
// bytes at a time. A subtraction sets the top bit of the bytes that it finds, and a borrow can set a wrong bit only above one.
func plainLen(b []byte) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	i := 0
	for ; i+8 <= len(b); i += 8 {
		w := binary.LittleEndian.Uint64(b[i:])
		control, quote, backslash := w-ones*' ', (w^ones*'"')-ones, (w^ones*'\\')-ones
		if found := (control | quote | backslash) &^ w & tops; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(b) && b[i] >= ' ' && b[i] != '"' && b[i] != '\\' {
		i++
	}
	return i
}

// value reads any JSON value, and returns it with the whitespace around it. A null is returned without.
func (s *scanner) value() []byte {
	if s.values == nil {
		s.values = new(valueReader)
	}
	r, all := s.values, s.rest
	r.from = *bytes.NewBuffer(all)
	r.decoder.Reset(&r.from)
	v, err := r.decoder.ReadValue()
	if err != nil {
		s.fail()
		return nil
	}
	s.rest = bytes.TrimLeft(all[r.decoder.InputOffset():], whitespace)
	if v.Kind() == 'n' {
		return v
	}
	return all[:len(all)-len(s.rest)]
}
