package input

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
)

// csvLines joins the lines of a [Reader] into rows, and splits those into fields. It reads a line only when the row
// needs it, so a row is not delayed by the next.
type csvLines struct {
	from *Reader

	row       []byte // the current row's lines, each with a line feed
	firstLine int    // the number of the line on which the row begins
	linesRead int

	parser      *csv.Reader
	parserInput bytes.Reader

	// While isKeeping is true, each new line is added to kept, so that the search for the header can read it again.
	isKeeping bool
	kept      []keptLine
	err       error // io.EOF or the error that follows the last line
}

// A keptLine stands for consecutive equal lines, so that a long run of empty ones takes no memory.
type keptLine struct {
	text       []byte
	lastNumber int
}

func newCSVLines(from *Reader) *csvLines {
	l := &csvLines{from: from}
	l.parser = csv.NewReader(&l.parserInput)
	l.parser.FieldsPerRecord = -1 // the caller counts them, after it has skipped empty rows
	l.parser.ReuseRecord = true
	// This makes a quote within an unquoted field text. It would also let a broken quoted field swallow the next rows,
	// but readRow refuses those.
	l.parser.LazyQuotes = true
	return l
}

// readFields reads the next row that has a value. The slice is valid until the next call.
func (l *csvLines) readFields(d csvDialect) ([]string, error) {
	l.parser.Comma, l.parser.TrimLeadingSpace = d.separator(), d.trimsSpace
	for {
		if err := l.readRow(d); err != nil {
			return nil, err
		}

		l.parserInput.Reset(l.row)
		if fields, err := l.parser.Read(); err != nil || !isEmptyRow(fields) {
			return fields, err
		}
	}
}

// readRow puts the next row that is not blank into l.row. After an error, l.row has the part that was read.
func (l *csvLines) readRow(d csvDialect) error {
	line, err := l.beginRow()
	if err != nil {
		return err
	}

	for isQuoted := false; ; {
		if isQuoted, err = d.followQuotes(line, isQuoted); err != nil {
			return fmt.Errorf("line %d %w with the separator %q: %w", l.firstLine, errInvalidCSV, d.separator(), err)
		}
		if !isQuoted {
			return nil
		}

		line, err = l.addLine()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("line %d opens a quote that is never closed", l.firstLine)
		}
		if err != nil {
			return err
		}
	}
}

// startKeeping goes back to the start of the current row, and keeps all lines from there on.
func (l *csvLines) startKeeping() {
	for i, line := range slices.Collect(bytes.Lines(l.row)) {
		l.kept = append(l.kept, keptLine{bytes.Clone(line[:len(line)-1]), l.firstLine + i})
	}
	l.unreadRow()
	l.isKeeping = true
}

// unreadRow goes back to the start of the current row, which must have been kept.
func (l *csvLines) unreadRow() { l.rewindTo(l.firstLine - 1) }

// rewindTo goes back to the end of the given line. All later lines must have been kept.
func (l *csvLines) rewindTo(line int) { l.linesRead = line }

// beginRow forgets the current row, and reads the first line of the next. It skips blank lines.
func (l *csvLines) beginRow() ([]byte, error) {
	for {
		l.row, l.firstLine = l.row[:0], l.linesRead+1
		if line, err := l.addLine(); err != nil || !isBlank(line) {
			return line, err
		}
	}
}

// addLine adds the next line to the row, and returns it. The limit keeps an unclosed quote from filling the memory.
func (l *csvLines) addLine() ([]byte, error) {
	line, err := l.nextLine()
	if err != nil {
		return nil, err
	}
	l.linesRead++
	l.row = append(append(l.row, line...), '\n')

	switch maxBytes := l.from.opts.MaxBytes; {
	case !utf8.Valid(line):
		return nil, fmt.Errorf(`line %d is not UTF-8; save the file as "CSV UTF-8", or %s`, l.linesRead, convertToUTF8Hint)
	case len(l.row) > maxBytes:
		return nil, fmt.Errorf("line %d begins a row of more than %d bytes, or opens a quote that is never closed%s",
			l.firstLine, maxBytes, raiseLimitHint)
	}
	return line, nil
}

// nextLine returns a kept line, or else a new one.
func (l *csvLines) nextLine() (line []byte, _ error) {
	number := l.linesRead + 1
	if l.isNextLineKept() {
		i, _ := slices.BinarySearchFunc(l.kept, number, func(k keptLine, n int) int { return k.lastNumber - n })
		return l.kept[i].text, nil
	}

	if l.err == nil {
		line, l.err = l.from.readLine()
	}
	if l.err != nil || !l.isKeeping {
		return line, l.err
	}

	if last := len(l.kept) - 1; last >= 0 && bytes.Equal(l.kept[last].text, line) {
		l.kept[last].lastNumber = number
	} else {
		l.kept = append(l.kept, keptLine{bytes.Clone(line), number})
	}
	return line, nil
}

func (l *csvLines) isNextLineKept() bool {
	return len(l.kept) > 0 && l.linesRead < l.kept[len(l.kept)-1].lastNumber
}

// hasMore reports whether another row has begun to arrive, or is known not to exist.
func (l *csvLines) hasMore() bool {
	arrived, _ := l.from.in.Peek(l.from.in.Buffered()) // cannot fail
	return l.isNextLineKept() || l.err != nil || !isBlank(arrived)
}
