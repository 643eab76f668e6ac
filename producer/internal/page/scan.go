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

	source   io.Reader
	received *bytes.Buffer
	readErr  error // of from; io.EOF: all has arrived

	lastTimestamp string // of the previous record: the records of a batch mostly have the same timestamp
	stringBuf     []byte // of the last text
	values        *jsonValueReader
	recordBuf     []openapi.StoredRecord // memory for the records of a list
}

// jsonValueReader finds the end of a record's JSON value, and checks it.
type jsonValueReader struct {
	source  bytes.Buffer
	decoder jsontext.Decoder
}

// newBytesScanner returns a scanner for input that has arrived already.
func newBytesScanner(body []byte) scanner { return scanner{rest: body, readErr: io.EOF} }

const (
	// readAheadBytes is how much input the scanner has before it begins a record, unless the input ends sooner.
	readAheadBytes = 32 << 10
	// minReadBytes is the least room in bytes for one read.
	minReadBytes = 2 << 10
)

func (s *scanner) readAhead() {
	for len(s.rest) < readAheadBytes && s.readErr == nil && !s.failed {
		s.received.Grow(minReadBytes)
		free := s.received.AvailableBuffer()[:s.received.Available()]
		var n int
		n, s.readErr = s.source.Read(free)
		s.received.Write(free[:n]) // which is there already
		s.rest = s.received.Bytes()[s.received.Len()-n-len(s.rest):]
	}
}

func (s *scanner) fail() { s.rest, s.failed = nil, true }

// parsedAllInput reports whether all of the input was as expected.
func (s *scanner) parsedAllInput() bool {
	return !s.failed && s.readErr == io.EOF && len(bytes.TrimLeft(s.rest, whitespace)) == 0 //nolint:errorlint // an error that wraps it is a failure
}

// accept reads a literal if it comes next.
func (s *scanner) accept(literal string) bool {
	if len(s.rest) < len(literal) || string(s.rest[:len(literal)]) != literal {
		return false
	}
	s.rest = s.rest[len(literal):]
	return true
}

// expect reads a literal that must come next.
func (s *scanner) expect(literal string) *scanner {
	if !s.accept(literal) {
		s.fail()
	}
	return s
}

// nextArrayElement reports whether an array goes on after n elements. It reads the comma or the closing bracket.
func (s *scanner) nextArrayElement(n int) bool {
	if s.accept("]") {
		return false
	}
	if n > 0 {
		s.expect(",")
	}
	return !s.failed
}

// readInt reads an integer that is not negative.
func (s *scanner) readInt() (n int64) {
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

// readString reads a string, and returns its content. That is valid until the next call.
//
// It copies eight bytes at a time, and keeps those before the first one that is special.
func (s *scanner) readString() []byte {
	quoted := s.rest
	in, out := s.expect(`"`).rest, s.stringBuf[:0]
	var seenBits uint64 // the bits of all words
	for hasOtherEscapes := false; ; {
		word := loadPaddedUint64(in)
		out, seenBits = binary.LittleEndian.AppendUint64(out, word), seenBits|word
		found := quoteEscapeOrControlMask(word)
		if found == 0 {
			in = in[8:]
			continue
		}
		plain := bits.TrailingZeros64(found) / 8
		in, out = in[plain:], out[:len(out)-8+plain]
		if len(in) > 0 && in[0] == '"' {
			s.rest, s.stringBuf = in[1:], out
			if hasOtherEscapes {
				return s.unquote(quoted[:len(quoted)-len(s.rest)])
			}
			if seenBits&highBits != 0 && !utf8.Valid(out) {
				break
			}
			return out
		}
		if len(in) < 2 || in[0] != '\\' {
			break
		}
		c := shortEscapes[in[1]]
		in, out, hasOtherEscapes = in[2:], append(out, c), hasOtherEscapes || c == 0
	}
	s.fail()
	return nil
}

// unquote is for the rare strings with escapes such as \u001b.
func (s *scanner) unquote(quoted []byte) []byte {
	var err error
	if s.stringBuf, err = jsontext.AppendUnquote(s.stringBuf[:0], quoted); err != nil {
		s.fail()
	}
	return s.stringBuf
}

// loadPaddedUint64 returns the first eight bytes. If there are fewer, it adds zeros, which are special.
func loadPaddedUint64(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.LittleEndian.Uint64(b)
	}
	var padded [8]byte
	copy(padded[:], b)
	return binary.LittleEndian.Uint64(padded[:])
}

// The lowest and the top bit of each byte in a word.
const lowBits, highBits = 0x0101010101010101, 0x8080808080808080

// quoteEscapeOrControlMask sets the top bit of the first byte in a word that is a quotation mark, a backslash or a control character. Each
// subtraction borrows at the bytes that it looks for, so the bits above the first one may be wrong.
func quoteEscapeOrControlMask(word uint64) uint64 {
	control, quote, backslash := word-lowBits*' ', (word^lowBits*'"')-lowBits, (word^lowBits*'\\')-lowBits
	return (control | quote | backslash) &^ word & highBits
}

// readRawValue reads any JSON value, and returns it with the whitespace around it. A null is returned without.
func (s *scanner) readRawValue() []byte {
	if s.values == nil {
		s.values = new(jsonValueReader)
	}
	r, all := s.values, s.rest
	r.source = *bytes.NewBuffer(all)
	r.decoder.Reset(&r.source)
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
