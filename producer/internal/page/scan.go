package page

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"io"
	"math/bits"
	"unicode/utf8"

	"github.com/oncelog/oncelog/openapi"
)

const whitespace = " \t\r\n"

// A jsonScanner reads JSON whose exact layout is known. On unexpected input it sets failed, after which its results
// must be discarded.
type jsonScanner struct {
	rest   []byte // input that has been received but not yet parsed
	failed bool

	source   io.Reader
	received *bytes.Buffer
	readErr  error // last error from source; io.EOF once all input has been received

	lastTimestamp string // the previous record's timestamp, reused because a batch's records usually share it
	stringBuf     []byte // holds the result of the last readString call
	values        *jsonValueReader
	recordBuf     []openapi.StoredRecord // reusable slice for the decoded records
}

// A jsonValueReader validates a record's JSON value and finds its end.
type jsonValueReader struct {
	source  bytes.Buffer
	decoder jsontext.Decoder
}

// newBytesScanner returns a scanner for a body that is already in memory.
func newBytesScanner(body []byte) jsonScanner { return jsonScanner{rest: body, readErr: io.EOF} }

const (
	// readAheadBytes is how much input the scanner buffers before it parses a record, unless the input ends
	// sooner.
	readAheadBytes = 32 << 10
	// minReadBytes is the smallest buffer that the scanner passes to Read.
	minReadBytes = 2 << 10
)

func (s *jsonScanner) readAhead() {
	for len(s.rest) < readAheadBytes && s.readErr == nil && !s.failed {
		s.received.Grow(minReadBytes)
		free := s.received.AvailableBuffer()[:s.received.Available()]
		var n int
		n, s.readErr = s.source.Read(free)
		// Read has already put the bytes into the buffer's spare capacity, so this Write only extends its
		// length.
		s.received.Write(free[:n])
		s.rest = s.received.Bytes()[s.received.Len()-n-len(s.rest):]
	}
}

func (s *jsonScanner) markFailed() { s.rest, s.failed = nil, true }

// parsedAllInput reports whether the scanner reached the end of the input without a failure.
func (s *jsonScanner) parsedAllInput() bool {
	receivedAll := s.readErr == io.EOF //nolint:errorlint // a wrapped io.EOF is a read failure
	return !s.failed && receivedAll && len(bytes.TrimLeft(s.rest, whitespace)) == 0
}

// consumeIfPresent consumes literal if the input continues with it, and reports whether it did.
func (s *jsonScanner) consumeIfPresent(literal string) bool {
	if len(s.rest) < len(literal) || string(s.rest[:len(literal)]) != literal {
		return false
	}
	s.rest = s.rest[len(literal):]
	return true
}

// expect consumes literal, or marks the scanner as failed if the input continues with something else. It
// returns s for chaining.
func (s *jsonScanner) expect(literal string) *jsonScanner {
	if !s.consumeIfPresent(literal) {
		s.markFailed()
	}
	return s
}

// nextArrayElement reports whether a JSON array has another element. It consumes the comma or the closing
// bracket.
func (s *jsonScanner) nextArrayElement(elementsRead int) bool {
	if s.consumeIfPresent("]") {
		return false
	}
	if elementsRead > 0 {
		s.expect(",")
	}
	return !s.failed
}

// readInt reads a non-negative integer.
func (s *jsonScanner) readInt() (n int64) {
	const maxDigits = 18 // 18 digits cannot overflow an int64
	i := 0
	for ; i < len(s.rest) && s.rest[i]-'0' <= 9; i++ {
		n = n*10 + int64(s.rest[i]-'0')
	}

	leadingZero := i > 1 && s.rest[0] == '0'
	if i == 0 || i > maxDigits || leadingZero {
		s.markFailed()
		return 0
	}

	s.rest = s.rest[i:]
	return n
}

// shortEscapes maps the character after a backslash to the byte that the JSON escape stands for, or to 0 if it
// is not a two-character escape.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// readString reads a JSON string and returns its unescaped content, which is valid until the next call.
//
// For speed, it copies eight bytes at a time, and keeps those before the first quote, backslash or control
// character.
func (s *jsonScanner) readString() []byte {
	quoted := s.rest
	in, out := s.expect(`"`).rest, s.stringBuf[:0]
	// seenBits is the bitwise OR of all input read. If no byte has its high bit set, the string is ASCII and
	// needs no UTF-8 validation.
	var seenBits uint64

	for hasOtherEscapes := false; ; {
		word := loadPaddedUint64(in)
		out = binary.LittleEndian.AppendUint64(out, word)
		seenBits |= word
		found := maskJSONSpecialBytes(word)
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
		in = in[2:]
		out = append(out, c)
		hasOtherEscapes = hasOtherEscapes || c == 0
	}

	s.markFailed()
	return nil
}

// unquote is the slow path for the rare strings with escapes such as \u001b.
func (s *jsonScanner) unquote(quoted []byte) []byte {
	var err error
	if s.stringBuf, err = jsontext.AppendUnquote(s.stringBuf[:0], quoted); err != nil {
		s.markFailed()
	}
	return s.stringBuf
}

// loadPaddedUint64 returns the first eight bytes of b in little-endian order. Shorter input is padded with
// zeros, which count as control characters and so end the scan of a string.
func loadPaddedUint64(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.LittleEndian.Uint64(b)
	}
	var padded [8]byte
	copy(padded[:], b)
	return binary.LittleEndian.Uint64(padded[:])
}

// lowBits and highBits are masks for the lowest and the highest bit of each byte in a 64-bit word.
const lowBits, highBits = 0x0101010101010101, 0x8080808080808080

// maskJSONSpecialBytes returns a mask whose lowest set bit marks the first quote, backslash or control
// character among word's eight bytes, or 0 if there is none. The subtractions borrow across bytes, so any
// higher bits may be wrong.
func maskJSONSpecialBytes(word uint64) uint64 {
	control := word - lowBits*' '
	quote := (word ^ lowBits*'"') - lowBits
	backslash := (word ^ lowBits*'\\') - lowBits
	return (control | quote | backslash) &^ word & highBits
}

// readRawValue reads any JSON value, and returns it with the surrounding whitespace. A null is returned without
// whitespace.
func (s *jsonScanner) readRawValue() []byte {
	if s.values == nil {
		s.values = new(jsonValueReader)
	}
	r, all := s.values, s.rest
	r.source = *bytes.NewBuffer(all)
	r.decoder.Reset(&r.source)

	v, err := r.decoder.ReadValue()
	if err != nil {
		s.markFailed()
		return nil
	}

	s.rest = bytes.TrimLeft(all[r.decoder.InputOffset():], whitespace)
	if v.Kind() == 'n' {
		return v
	}
	return all[:len(all)-len(s.rest)]
}
