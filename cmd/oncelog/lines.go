package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"unicode/utf8"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

// lineReader turns lines into records.
type lineReader struct {
	in        *bufio.Reader
	records   bool   // lines are whole records in JSON
	separator string // between key and value; empty: lines have no key
	raw       bool   // remove only the line feed
	asText    bool   // do not store JSON as JSON
	most      int    // largest size of a record
	skip      int64  // how many records to skip
	grows     bool   // more of the last line may come later if it has no line feed

	number  int          // of the last line read
	notUTF8 atomic.Int64 // number of the first line that is not UTF-8, or 0
	kind    inputKind
	held    []line // to be returned before the next line is read
}

// inputKind says what a blank line means where each line is a value.
type inputKind int

const (
	undecided inputKind = iota // only blank lines so far
	jsonLines                  // only objects and arrays so far; blank lines among them are no records
	plainText                  // blank lines are records
)

// next returns the next record, or io.EOF.
func (l *lineReader) next() (producer.Record, error) {
	if len(l.held) == 0 {
		if l.kind == plainText || l.raw || l.asText || l.records || l.separator != "" {
			return l.record()
		}
		l.held = l.lookAhead()
	}
	first := l.held[0]
	l.held = l.held[1:]
	return first.Record, first.err
}

// lookAhead reads up to the next line that is not blank, which decides whether the blank ones are records.
func (l *lineReader) lookAhead() (lines []line) {
	const maxBlank = 1000
	for {
		r, err := l.record()
		lines = append(lines, line{Record: r, err: err})
		value := bytes.TrimSpace(r.Value)
		switch {
		case err != nil && (l.kind == jsonLines || l.grows):
			return lines[len(lines)-1:]
		case err == nil && len(value) == 0 && len(lines) <= maxBlank:
			continue
		case err == nil && r.ValueFormat == producer.FormatJSON && (value[0] == '{' || value[0] == '['):
			l.kind = jsonLines
			return lines[len(lines)-1:]
		}
		l.kind = plainText
		return lines
	}
}

// record reads a line as a record. It skips blank lines where they cannot be one.
func (l *lineReader) record() (r producer.Record, err error) {
	text, err := l.text()
	for err == nil && (l.records || l.separator != "" && !bytes.Contains(text, []byte(l.separator))) && len(bytes.TrimSpace(text)) == 0 {
		text, err = l.text()
	}
	switch {
	case err != nil:
		return r, err
	case l.records:
		if r, err = parseRecord(text); err != nil {
			return r, fmt.Errorf("line %d is no record as consume --output json prints it: %w", l.number, err)
		}
		return r, l.checkSize(&r)
	case l.separator == "":
		r.Value = text
	default:
		var found bool
		if r.Key, r.Value, found = bytes.Cut(text, []byte(l.separator)); !found {
			return r, fmt.Errorf("line %d has no %q between key and value", l.number, l.separator)
		}
	}
	if !l.asText && isJSON(r.Value) {
		r.ValueFormat = producer.FormatJSON
	}
	if !l.raw && !utf8.Valid(text) {
		l.notUTF8.CompareAndSwap(0, int64(l.number))
	}
	return r, l.checkSize(&r)
}

// checkSize refuses a record that the topic would refuse, while its line number is known.
func (l *lineReader) checkSize(r *producer.Record) error {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	switch {
	case len(r.Key) > store.MaxKeyBytes:
		return fmt.Errorf("line %d has a key of %d bytes, at most %d are allowed", l.number, len(r.Key), store.MaxKeyBytes)
	case n > l.most:
		return fmt.Errorf("line %d has %d bytes, at most %d are allowed%s", l.number, n, l.most, raiseLimit)
	}
	return nil
}

const raiseLimit = "; oncelog topic update --max-batch-bytes raises the limit, as far as serve --max-body-bytes allows"

// isJSON reports whether a line can be stored as JSON. The line null cannot, because it would be a
// tombstone, nor can JSON that strict parsers refuse. They are stored as text.
func isJSON(line []byte) bool {
	return string(bytes.TrimSpace(line)) != "null" && producer.ValidJSON(line)
}

// text reads a line without its line end.
func (l *lineReader) text() ([]byte, error) {
	text, ended, err := l.upToLineFeed()
	if err != nil {
		return nil, err
	}
	if l.number == 0 && !ended && !l.raw && bytes.IndexByte(text, '\r') >= 0 { // lines end with CR alone, as on old Macs
		l.in.Reset(bytes.NewReader(bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))))
		return l.text()
	}
	l.number++
	switch {
	case !ended && l.grows:
		return nil, fmt.Errorf("line %d has no line feed at its end, so more of it may come; it is stored when it has one", l.number)
	case l.raw:
		return text, nil
	}
	// Any line may have a byte order mark, because cat joins files that each begin with one.
	return bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(textfile.BOM)), []byte("\r")), nil
}

// upToLineFeed reads the bytes before the next line feed, and reports whether there was one. It gives
// up as soon as they are too many.
func (l *lineReader) upToLineFeed() (text []byte, ended bool, err error) {
	most := l.most
	if l.records { // JSON takes up to six bytes for one of text, and the other members need space
		most = 6*most + 256<<10
	}
	text = []byte{} // not nil: an empty line is a value, nil would be a tombstone
	for {
		part, err := l.in.ReadSlice('\n')
		text = append(text, part...)
		switch {
		case err == nil:
			return text[:len(text)-1], true, nil
		case errors.Is(err, io.EOF) && len(text) > 0:
			return text, false, nil
		case errors.Is(err, io.EOF):
			return nil, false, err
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, false, fmt.Errorf("line %d of the input cannot be read: %w", l.number+1, err)
		case len(text) <= most+len(l.separator)+len(textfile.BOM+"\r"):
		case l.number == 0 && !l.raw && bytes.IndexByte(text, '\r') >= 0:
			return nil, false, errors.New(`the lines of the input seem to end with CR alone; convert them with tr '\r' '\n'`)
		default:
			return nil, false, fmt.Errorf("line %d has more than %d bytes%s", l.number+1, most, raiseLimit)
		}
	}
}

// line is a record, or what ended the input.
type line struct {
	producer.Record
	err    error
	number int // in the input; that of a later line for blank ones at the start of plain text
}

// large reports whether many lines like this one would take much memory.
func (l *line) large() bool { return len(l.Value) > 16<<10 }

// pump reads lines until the end of the input, or until done is closed. After a large one it waits until
// that has been taken. It runs in its own goroutine because reading from a terminal or a pipe cannot be
// interrupted.
func (l *lineReader) pump(lines chan<- line, taken, done <-chan struct{}) {
	for {
		r, err := l.next()
		if l.skip > 0 && err == nil {
			l.skip--
			continue
		}
		next := line{Record: r, err: err, number: l.number}
		select {
		case lines <- next:
		case <-done:
			return
		}
		if err != nil {
			return
		}
		if next.large() {
			select {
			case <-taken:
			case <-done:
				return
			}
		}
	}
}
