package page

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/bits"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/openapi"
)

const whitespace = " \t\r\n"

// scanner reads JSON whose layout is known. After anything unexpected it has failed, and its results mean nothing.
type scanner struct {
	rest   []byte // the end of what has arrived
	failed bool

	from    io.Reader
	arrived *bytes.Buffer
	readErr error // of from; io.EOF: all has arrived

	stamp   string // of the previous record: the records of a batch mostly have the same timestamp
	content []byte // of the last text
	values  *valueReader
	spare   []openapi.StoredRecord // memory for the records of a list
}

// valueReader finds the end of a record's JSON value, and checks it.
type valueReader struct {
	from    bytes.Buffer
	decoder jsontext.Decoder
}

// wholeScanner returns a scanner for input that has arrived already.
func wholeScanner(body []byte) scanner { return scanner{rest: body, readErr: io.EOF} }

const (
	// aheadBytes is how much input the scanner has before it begins a record, unless the input ends sooner.
	aheadBytes = 32 << 10
	// leastRead is the least room in bytes for one read.
	leastRead = 2 << 10
)

func (s *scanner) readAhead() {
	for len(s.rest) < aheadBytes && s.readErr == nil && !s.failed {
		s.arrived.Grow(leastRead)
		room := s.arrived.AvailableBuffer()[:s.arrived.Available()]
		var n int
		n, s.readErr = s.from.Read(room)
		s.arrived.Write(room[:n]) // which is there already
		s.rest = s.arrived.Bytes()[s.arrived.Len()-n-len(s.rest):]
	}
}

func (s *scanner) fail() { s.rest, s.failed = nil, true }

// ended reports whether all of the input was as expected.
func (s *scanner) ended() bool {
	return !s.failed && s.readErr == io.EOF && len(bytes.TrimLeft(s.rest, whitespace)) == 0 //nolint:errorlint // an error that wraps it is a failure
}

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
//
// It copies eight bytes at a time, and keeps those before the first one that is special.
func (s *scanner) text() []byte {
	quoted := s.rest
	in, out := s.want(`"`).rest, s.content[:0]
	var all uint64 // the bits of all words
	for hasCodes := false; ; {
		word := firstWord(in)
		out, all = binary.LittleEndian.AppendUint64(out, word), all|word
		found := special(word)
		if found == 0 {
			in = in[8:]
			continue
		}
		plain := bits.TrailingZeros64(found) / 8
		in, out = in[plain:], out[:len(out)-8+plain]
		if len(in) > 0 && in[0] == '"' {
			s.rest, s.content = in[1:], out
			if hasCodes {
				return s.unquote(quoted[:len(quoted)-len(s.rest)])
			}
			if all&tops != 0 && !utf8.Valid(out) {
				break
			}
			return out
		}
		if len(in) < 2 || in[0] != '\\' {
			break
		}
		c := shortEscapes[in[1]]
		in, out, hasCodes = in[2:], append(out, c), hasCodes || c == 0
	}
	s.fail()
	return nil
}

// unquote is for the rare strings with escapes such as \u001b.
func (s *scanner) unquote(quoted []byte) []byte {
	var err error
	if s.content, err = jsontext.AppendUnquote(s.content[:0], quoted); err != nil {
		s.fail()
	}
	return s.content
}

// firstWord returns the first eight bytes. If there are fewer, it adds zeros, which are special.
func firstWord(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.LittleEndian.Uint64(b)
	}
	var padded [8]byte
	copy(padded[:], b)
	return binary.LittleEndian.Uint64(padded[:])
}

// The lowest and the top bit of each byte in a word.
const ones, tops = 0x0101010101010101, 0x8080808080808080

// special sets the top bit of the first byte in a word that is a quotation mark, a backslash or a control character. Each
// subtraction borrows at the bytes that it looks for, so the bits above the first one may be wrong.
func special(word uint64) uint64 {
	control, quote, backslash := word-ones*' ', (word^ones*'"')-ones, (word^ones*'\\')-ones
	return (control | quote | backslash) &^ word & tops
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
