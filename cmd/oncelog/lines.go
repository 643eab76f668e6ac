package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

// line is a record of the input.
type line struct {
	producer.Record
	at position
}

// position says where a record is in the input.
type position struct {
	line    int // in which it begins
	element int // of the outer array, from 1; 0: it is in none
}

func (p position) String() string {
	if p.element > 0 {
		return fmt.Sprintf("element %d of the array, in line %d,", p.element, p.line)
	}
	return "line " + strconv.Itoa(p.line)
}

// lineReader turns lines, or JSON values, into records.
type lineReader struct {
	in        *bufio.Reader
	records   bool              // lines are whole records in JSON
	separator string            // between key and value; empty: lines have no key
	keyAt     *jsontext.Pointer // where a value has its record key; nil: nowhere
	raw       bool              // remove only the line feed
	asText    bool              // do not store JSON as JSON
	unchecked bool              // take each line for JSON, because the sender checks that
	most      int               // largest size of a record
	grows     bool              // more of the last line may come later if it has no line feed
	values    *valueReader      // nil: the input is read as lines
	watcher   lineWatcher

	at   position // of the last line read
	kind inputKind
	held []line // to be returned before the next line is read
	err  error  // to be returned after them
}

// inputKind says what a blank line means where each line is a value.
type inputKind int

const (
	undecided inputKind = iota // only blank lines so far
	jsonLines                  // only objects and arrays so far; blank lines among them are no records
	plainText                  // blank lines are records
)

// readValues makes the reader take JSON values instead of lines.
func (l *lineReader) readValues() {
	l.values = &valueReader{in: l.in, most: withFormatting(l.most), grows: l.grows}
	l.kind = plainText
}

// withFormatting is how much JSON text may stand for a record of the given size. An escape takes up to six bytes for
// one, and indentation and the other members of a whole record need space too.
func withFormatting(size int) int { return 6*size + 256<<10 }

// next returns the next record, or io.EOF.
func (l *lineReader) next() (line, error) {
	if len(l.held) == 0 && l.err == nil {
		if l.kind == plainText || l.raw || l.asText || l.records || l.separator != "" {
			return l.record()
		}
		l.lookAhead()
	}
	if len(l.held) == 0 {
		return line{}, l.err
	}
	first := l.held[0]
	if len(l.held) == 1 {
		l.held = l.held[:0] // which keeps its memory
	} else {
		l.held = l.held[1:]
	}
	return first, nil
}

// lookAhead reads up to the next line that is not blank, which decides whether the blank ones are records.
func (l *lineReader) lookAhead() {
	const maxBlank = 1000
	for {
		r, err := l.record()
		value := bytes.TrimSpace(r.Value)
		switch {
		case err != nil:
			if l.err = err; l.kind == jsonLines || l.grows {
				l.held = nil
			}
		case len(value) == 0 && len(l.held) < maxBlank:
			l.held = append(l.held, r)
			continue
		case r.ValueFormat == producer.FormatJSON && (value[0] == '{' || value[0] == '['):
			l.kind, l.held = jsonLines, append(l.held[:0], r)
		default:
			l.kind, l.held = plainText, append(l.held, r)
		}
		return
	}
}

// record reads a line as a record. It skips blank lines where they cannot be one.
func (l *lineReader) record() (r line, err error) {
	text, err := l.text()
	for err == nil && (l.records || l.separator != "" && !bytes.Contains(text, []byte(l.separator))) && len(bytes.TrimSpace(text)) == 0 {
		text, err = l.text()
	}
	switch r.at = l.at; {
	case errors.Is(err, io.EOF):
		l.watcher.end()
		return r, err
	case err != nil:
		return r, err
	case l.records:
		if r.Record, err = parseRecord(text); err != nil {
			return r, fmt.Errorf("%v is not a record as consume --output json prints it: %w", l.at, err)
		}
	default:
		if err := l.split(text, &r.Record); err != nil {
			return r, fmt.Errorf("%v %w", l.at, err)
		}
	}
	return r, l.checkSize(&r.Record)
}

// split finds the key and the value in the text of a line. Its error completes a sentence about the line.
func (l *lineReader) split(text []byte, r *producer.Record) (err error) {
	found := true
	if r.Value = text; l.separator != "" {
		r.Key, r.Value, found = bytes.Cut(text, []byte(l.separator))
	}
	json := l.unchecked || !l.asText && isJSON(r.Value)
	if json {
		r.ValueFormat = producer.FormatJSON
	}
	if l.values == nil && !l.asText {
		l.watcher.see(l.at.line, text, json)
	}
	if !l.raw {
		l.watcher.checkEncoding(l.at, text)
	}
	switch {
	case !found:
		return fmt.Errorf("has no %q between key and value", l.separator)
	case l.keyAt == nil || len(bytes.TrimSpace(text)) == 0:
		return nil
	case !json && syntaxFault(text) != nil:
		return notJSON("--key-from", text)
	}
	r.Key, err = recordKeyAt(text, *l.keyAt)
	return err
}

// notJSON says why a flag cannot work with a line. The error completes a sentence about the line.
func notJSON(flag string, text []byte) error {
	fault, help := syntaxFault(text), ""
	if beginsJSON(text) || errors.Is(fault, errSeveralValues) && !looksLikeLog(text) {
		help = "; " + useValues
	}
	return fmt.Errorf("is not JSON, which %s needs: %w%s", flag, fault, help)
}

// checkSize refuses a record that the topic would refuse, while its line number is known.
func (l *lineReader) checkSize(r *producer.Record) error {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	switch {
	case len(r.Key) > store.MaxKeyBytes:
		return fmt.Errorf("%v has a key of %d bytes, at most %d are allowed", l.at, len(r.Key), store.MaxKeyBytes)
	case n > l.most:
		return fmt.Errorf("%v has %d bytes, at most %d are allowed%s", l.at, n, l.most, l.sizeHelp(r.Value))
	}
	return nil
}

const raiseLimit = "; oncelog topic update --max-batch-bytes raises the limit, as far as serve --max-body-bytes allows"

// isJSON reports whether a line can be stored as JSON. The line null cannot, because it would be a
// tombstone, nor can JSON that strict parsers refuse. They are stored as text.
func isJSON(line []byte) bool {
	return string(bytes.TrimSpace(line)) != "null" && producer.ValidJSON(line)
}

// text reads a JSON value, or a line without its line end.
func (l *lineReader) text() ([]byte, error) {
	if l.values != nil {
		text, err := l.values.next()
		l.at = l.values.at
		return text, err
	}
	text, ended, err := l.upToLineFeed()
	if err != nil {
		return nil, err
	}
	if l.at.line == 0 && !ended && !l.raw && bytes.IndexByte(text, '\r') >= 0 { // lines end with CR alone, as on old Macs
		l.in.Reset(bytes.NewReader(bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))))
		return l.text()
	}
	l.at.line++
	switch {
	case !ended && l.grows:
		return nil, fmt.Errorf("line %d has no line feed at its end, so more of it may come; it is stored when it has one", l.at.line)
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
	if l.records {
		most = withFormatting(most)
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
			return nil, false, fmt.Errorf("line %d of the input cannot be read: %w", l.at.line+1, err)
		case len(text) <= most+len(l.separator)+len(textfile.BOM+"\r"):
		case l.at.line == 0 && !l.raw && bytes.IndexByte(text, '\r') >= 0:
			return nil, false, errors.New(`the lines of the input seem to end with CR alone; convert them with tr '\r' '\n'`)
		default:
			return nil, false, fmt.Errorf("line %d has more than %d bytes%s", l.at.line+1, most, l.sizeHelp(text))
		}
	}
}

// sizeHelp says how to store a line that is too long.
func (l *lineReader) sizeHelp(text []byte) string {
	if l.values == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) {
		return "; if it is a JSON array, --input values stores each element as a record" + raiseLimit
	}
	return raiseLimit
}
