package input

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/oncelog/oncelog/store/quickjson"
	"github.com/oncelog/oncelog/store/textfile"
)

// jsonValueReader reads a stream of JSON values, regardless of line breaks. It returns the elements of a
// top-level array one by one, and holds only one value in memory at a time.
//
// It only finds where each value ends, and leaves validation to a JSON parser. A streaming parser alone could
// not limit the size of a value, count lines, or skip the byte order marks in concatenated files.
type jsonValueReader struct {
	in       *bufio.Reader
	maxBytes int  // maximum size of one JSON value, including its indentation
	grows    bool // the input may still be growing, so a value that EOF cuts off is rejected as incomplete

	shape     quickjson.Shape
	buffer    []byte   // reused for each value
	at        Position // position of the most recently read value
	lineFeeds int      // number of line feeds read so far
	arrayLine int      // line on which the current top-level array began, or 0 outside an array
}

// next returns the next JSON value, or io.EOF. A value that spans several lines is compacted, so that the
// stored bytes do not depend on how the file is indented. The value is valid until the next call.
func (v *jsonValueReader) next() ([]byte, error) {
	if err := v.skipToNextValue(); err != nil {
		return nil, err
	}

	text, err := v.readRawValue(v.buffer[:0])
	v.buffer = text
	if err != nil && !errors.Is(err, errValueTooLong) {
		return nil, err
	}

	var fault error
	if _, isStrict := v.shape.Check(text); !isStrict {
		fault = SyntaxFault(text)
	}

	switch {
	case err != nil && (fault == nil || errors.Is(fault, io.ErrUnexpectedEOF)):
		return nil, fmt.Errorf("%v has more than %d bytes%s", v.at, v.maxBytes, raiseLimitHint)
	case fault != nil:
		return nil, fmt.Errorf("%v is not valid JSON: %w", v.at, fault)
	case bytes.IndexByte(text, '\n') >= 0 || bytes.IndexByte(text, '\r') >= 0:
		var compacted bytes.Buffer
		err = json.Compact(&compacted, text)
		text = compacted.Bytes()
	}
	return text, err
}

// skipToNextValue advances to the first byte of the next JSON value, skipping whitespace and the brackets and
// commas of top-level arrays.
func (v *jsonValueReader) skipToNextValue() error {
	const (
		mayFollow  = iota // expecting a value, the end of the array, or the end of the input
		mustFollow        // a comma was just read, so an array element must follow
		needsComma        // an array element was just read, so a comma or ] must follow
	)

	state := mayFollow
	if v.arrayLine > 0 {
		state = needsComma
	}

	for {
		c, err := v.skipSpace()
		number := v.lineFeeds + 1
		switch inArray := v.arrayLine > 0; {
		case errors.Is(err, io.EOF) && inArray:
			return fmt.Errorf("the input is cut off: the array that begins in line %d has no ] at its end", v.arrayLine)
		case err != nil:
			return err
		case c == '[' && !inArray:
			v.arrayLine, v.at.Element = number, 0
		case c == ']' && inArray && state == mustFollow:
			return fmt.Errorf("line %d ends the array after a comma, which JSON does not allow", number)
		case c == ']' && inArray:
			v.arrayLine, v.at.Element, state = 0, 0, mayFollow
		case c == ',' && state == needsComma:
			state = mustFollow
		case state == needsComma:
			return fmt.Errorf("line %d has %q after element %d of the array, where JSON needs a comma or ]",
				number, c, v.at.Element)
		case c == ',' && !inArray:
			return fmt.Errorf("line %d has a comma outside of an array; put [ and ] around the values, "+
				"or remove the commas between them", number)
		default:
			v.at.Line = number
			if inArray {
				v.at.Element++
			}
			return v.in.UnreadByte()
		}
	}
}

// skipSpace reads the next byte that is neither white space nor part of a byte order mark.
func (v *jsonValueReader) skipSpace() (byte, error) {
	for {
		if beginsWith(v.in, textfile.BOM) {
			_, _ = v.in.Discard(len(textfile.BOM)) // cannot fail, because these bytes are buffered
			continue
		}
		if c, err := v.readByte(); err != nil || !isSpace(c) {
			return c, err
		}
	}
}

var errValueTooLong = errors.New("the value is too long")

// readRawValue appends the bytes of one JSON value to the empty text, without validating them. It does not block for more
// input after the closing bracket or quote. If the value exceeds v.maxBytes, it returns the bytes read so far with
// errValueTooLong.
func (v *jsonValueReader) readRawValue(text []byte) ([]byte, error) {
	scanner := valueScanner{isInArray: v.arrayLine > 0}
	for len(text) <= v.maxBytes {
		switch _, err := v.in.Peek(1); {
		case errors.Is(err, io.EOF) && v.grows:
			return nil, fmt.Errorf("%v may not be complete yet; it is stored when it is", v.at)
		case errors.Is(err, io.EOF):
			return text, nil
		case err != nil:
			return nil, v.newReadError(err)
		}

		// Neither Peek nor Discard can fail, because these bytes are buffered.
		arrived, _ := v.in.Peek(min(v.in.Buffered(), v.maxBytes+1-len(text)))
		size, isComplete := scanner.scan(arrived)
		text = append(text, arrived[:size]...)
		v.lineFeeds += bytes.Count(arrived[:size], []byte("\n"))
		_, _ = v.in.Discard(size)

		if isComplete {
			return text, nil
		}
	}
	return text, errValueTooLong
}

// A valueScanner finds the end of a JSON value that arrives in parts.
type valueScanner struct {
	isInArray bool // the value is an element of a top-level array

	depth                         int
	hasBegun, isQuoted, isEscaped bool
}

// scan returns how many bytes of the next part belong to the value, and whether it ends there.
func (s *valueScanner) scan(part []byte) (size int, isComplete bool) {
	for i, c := range part {
		switch {
		case s.isQuoted && c == '\n':
			// A JSON string cannot contain a line feed, so a closing quote is missing. Brackets can no longer
			// be matched, so stop here and let the parser report the error.
			return i + 1, true
		case s.isEscaped:
			s.isEscaped = false
		case c == '"':
			if s.isQuoted = !s.isQuoted; !s.isQuoted && s.depth == 0 {
				return i + 1, true
			}
		case s.isQuoted:
			s.isEscaped = c == '\\'
		case s.depth == 0 && (isSpace(c) || s.isInArray && (s.hasBegun || i > 0) && (c == ',' || c == ']')):
			return i, true
		case c == '{' || c == '[':
			s.depth++
		case c == '}' || c == ']':
			if s.depth--; s.depth <= 0 {
				return i + 1, true
			}
		}
	}

	s.hasBegun = true
	return len(part), false
}

func (v *jsonValueReader) newReadError(err error) error {
	return fmt.Errorf("line %d of the input cannot be read: %w", v.lineFeeds+1, err)
}

// readByte reads a byte, and counts lines.
func (v *jsonValueReader) readByte() (byte, error) {
	c, err := v.in.ReadByte()
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return 0, v.newReadError(err)
	case c == '\n':
		v.lineFeeds++
	}
	return c, err
}

// isSpace reports whether c is white space in JSON.
func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }
