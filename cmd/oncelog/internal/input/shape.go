package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/textfile"
)

// This file recognises input in which a line is not a record.

// holdsValues reports whether input for idempotency keys at a pointer must be read as JSON values. That is so only if
// its first line would be refused as a line, so input that works as lines stays lines. It consumes nothing, and needs
// a buffer that is larger than the longest line.
func holdsValues(in *bufio.Reader, key string, most int) bool {
	first := peekLine(in)
	if len(first) == 0 || first[0] != '{' && first[0] != '[' {
		return false
	}
	if len(first) > most || beginsJSON(first) {
		return true
	}
	if fault := SyntaxFault(first); fault != nil {
		if errors.Is(fault, errSeveralValues) {
			return !looksLikeLog(first)
		}
		// One NaN must not turn a whole array into a line of text, which --missing-key store would make one record.
		return arrayOfObjects.Match(first)
	}
	id, _ := batch.ValueAt(first, key) // the line is JSON
	kind := jsontext.Value(id).Kind()
	return first[0] == '[' && kind != '"' && kind != '0'
}

// arrayOfObjects matches the beginning of a JSON array whose first element is an object with a member.
var arrayOfObjects = regexp.MustCompile(`^\[\s*\{\s*"`)

// looksLikeLog reports whether text follows the first JSON value of a line, as in "[17] started".
func looksLikeLog(text []byte) bool {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), batch.LenientJSON())
	return d.SkipValue() != nil || d.PeekKind() != '{' && d.PeekKind() != '['
}

// peekLine returns the first line that is not blank, or as much of it as the buffer holds. It waits for no input
// after that line.
func peekLine(in *bufio.Reader) []byte {
	for {
		_, err := in.Peek(in.Buffered() + 1) // the next read repeats an error of the input
		text, _ := in.Peek(in.Buffered())
		text, _, ended := bytes.Cut(bytes.TrimLeft(text, " \t\r\n"+textfile.BOM), []byte("\n"))
		if ended || err != nil {
			text, _, _ = bytes.Cut(text, []byte("\r"))
			return text
		}
	}
}

// lineWatcher warns if the lines of the input do not seem to be the records that the user means. Each warning is
// given once.
type lineWatcher struct {
	warn        func(text string) // nil: nobody listens
	wantsDigest bool              // each line gets its digest as idempotency key

	lines     int  // that are not blank
	array     bool // the first of them is a JSON array
	sawText   bool // one of them is not JSON
	sawBytes  bool // one of them is not UTF-8
	warned    bool // about the shape of the input
	quotedCSV int  // the line in which a field in quotes has begun and not ended; 0: none
}

const useValues = "--input values stores each JSON value, or each element of an outer array, as one record"

// checkEncoding warns about the first text that is not UTF-8.
func (w *lineWatcher) checkEncoding(at Position, text []byte) {
	if w.warn != nil && !w.sawBytes && !utf8.Valid(text) {
		w.sawBytes = true
		w.warn(fmt.Sprintf("%v is not UTF-8; such lines are stored as bytes. To store them as text, convert the input first, for example with iconv -f WINDOWS-1252 -t UTF-8", at))
	}
}

// see looks at the next line.
func (w *lineWatcher) see(number int, text []byte, isJSON bool) {
	trimmed := bytes.TrimSpace(text)
	if w.warn == nil || w.warned || len(trimmed) == 0 {
		return
	}
	if w.lines++; w.lines == 1 {
		w.array = isJSON && trimmed[0] == '['
	}
	switch {
	case isJSON && w.quotedCSV == 0:
		return
	case !w.sawText && beginsJSON(trimmed):
		w.warned = true
		w.warn(fmt.Sprintf("line %d begins JSON that is spread over several lines, but each line becomes a record of its own; %s", number, useValues))
	case w.endsQuotedField(number, text):
		w.warned = true
		w.warn(fmt.Sprintf("the input looks like CSV with a line break in quotes, in lines %d to %d, but each line becomes a record of its own; "+
			"to keep each row whole, convert the CSV to JSON lines first, for example with mlr --icsv --ojsonl cat", w.quotedCSV, number))
	}
	w.sawText = true
}

// endsQuotedField reports whether a line ends a CSV field in quotes that has begun in an earlier line.
func (w *lineWatcher) endsQuotedField(number int, text []byte) bool {
	delimits := func(i int) bool { return i < 0 || i == len(text) || strings.IndexByte(",;\t|\r", text[i]) >= 0 }
	for i := 0; ; i++ {
		n := bytes.IndexByte(text[i:], '"')
		if n < 0 {
			return false
		}
		switch i += n; {
		case w.quotedCSV == 0:
			if delimits(i - 1) {
				w.quotedCSV = number
			}
		case bytes.HasPrefix(text[i:], []byte(`""`)): // a quote inside the field
			i++
		case w.quotedCSV < number && delimits(i+1):
			return true
		default:
			w.quotedCSV = 0
		}
	}
}

// end is called after the last line.
func (w *lineWatcher) end() {
	if w.wantsDigest && w.lines == 1 && w.array && !w.warned {
		w.warned = true
		w.warn("the input is a single JSON array, which becomes one record; " + useValues)
	}
}
