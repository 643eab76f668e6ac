package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// csvLines feeds the lines of a [Reader] to the CSV parser, and holds the text of the current row. It supplies a line
// only when the parser asks for it, so a row is not delayed by the next, and an unclosed quote cannot fill the memory.
type csvLines struct {
	from *Reader

	row       []byte // the current row's lines so far, each with a line feed
	consumed  int    // how much of row the parser has read
	firstLine int    // the number of the line on which the row begins
	hasEnded  bool   // the input has no more lines
}

// beginRow forgets the current row, and reads the first line of the next. It skips blank lines.
func (l *csvLines) beginRow() error {
	for {
		l.row, l.consumed = l.row[:0], 0
		if err := l.addLine(); err != nil || !isBlank(l.row) {
			return err
		}
	}
}

// readWholeRow is like beginRow, but also reads the lines that continue a quoted field.
func (l *csvLines) readWholeRow() error {
	if err := l.beginRow(); err != nil {
		return err
	}

	for counted, quotes := 0, 0; ; {
		quotes += bytes.Count(l.row[counted:], []byte(`"`))
		counted = len(l.row)
		if quotes%2 == 0 || l.hasEnded { // the parser reports a quote that is still open
			return nil
		}
		if err := l.addLine(); err != nil && !l.hasEnded {
			return err
		}
	}
}

func (l *csvLines) addLine() error {
	line, err := l.from.readLine()
	if err != nil {
		l.hasEnded = errors.Is(err, io.EOF)
		return err
	}

	if len(l.row) == 0 {
		l.firstLine = l.from.linesRead
	}
	l.row = append(append(l.row, line...), '\n')

	switch maxBytes := l.from.opts.MaxBytes; {
	case !utf8.Valid(line):
		return fmt.Errorf(`line %d is not UTF-8; save the file as "CSV UTF-8", or %s`, l.from.linesRead, convertToUTF8Hint)
	case len(l.row) > maxBytes:
		return fmt.Errorf("line %d begins a row of more than %d bytes, or opens a quote that is never closed%s",
			l.firstLine, maxBytes, raiseLimitHint)
	}
	return nil
}

// hasMore reports whether more of the input has already arrived.
func (l *csvLines) hasMore() bool { return l.from.in.Buffered() > 0 }

func (l *csvLines) Read(p []byte) (int, error) {
	if l.consumed == len(l.row) {
		if err := l.addLine(); err != nil {
			return 0, err
		}
	}

	n := copy(p, l.row[l.consumed:])
	l.consumed += n
	return n, nil
}
