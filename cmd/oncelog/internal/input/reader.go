// Package input turns the input of oncelog produce into records. It reads lines, JSON values or whole records, knows
// where each one is, and warns if they do not seem to be the records that the user means. It talks to no server.
package input

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

// Record is a record of the input.
type Record struct {
	producer.Record
	At Position
	// Keyless says that the value has no record key at [Options.RecordKeyAt].
	Keyless bool
}

// Position says where a record is in the input.
type Position struct {
	Line    int // in which it begins
	Element int // of the outer array, from 1; 0: it is in none
}

func (p Position) String() string {
	if p.Element > 0 {
		return fmt.Sprintf("element %d of the array, in line %d,", p.Element, p.Line)
	}
	return "line " + strconv.Itoa(p.Line)
}

// Format says what a record is in the input.
type Format string

// The formats, as --input names them. The zero value stands for Lines.
const (
	Lines        Format = "lines"  // a line is a value
	Values       Format = "values" // a JSON value is one, and so is each element of an outer array
	WholeRecords Format = "json"   // a line is a record as consume --output json prints it
)

// Digest is the value of [Options.IdempotencyKeyAt] for the digest of each record.
const Digest = "digest"

// Options say how to read the input.
type Options struct {
	Format       Format
	KeySeparator string  // between the record key and the value of a line; empty: lines have no key
	RecordKeyAt  *string // the JSON pointer at which a value has its record key; nil: nowhere
	// IdempotencyKeyAt is the JSON pointer at which a value has its idempotency key, or [Digest]; nil: it has none. With
	// it, the server finds both keys and chooses the form of each value. The line null then becomes a tombstone, and
	// not text.
	IdempotencyKeyAt *string
	// AnyLine says that the server is asked to store lines that have no idempotency key or are not JSON.
	AnyLine bool

	Raw      bool // remove only the line feed, and decode nothing
	AsText   bool // do not store JSON as JSON
	Grows    bool // more of the last line may come later if it has no line feed
	MaxBytes int  // of a record

	Warn func(text string) // nil: nobody listens
}

// Reader turns lines, or JSON values, into records.
type Reader struct {
	o       Options
	in      *bufio.Reader
	begun   bool
	values  *valueReader // nil: the input is read as lines
	watcher lineWatcher

	at   Position // of the last line read
	kind inputKind
	held []Record // to be returned before the next line is read
	err  error    // to be returned after them
}

// bufferBytes is how much of the input is read at once.
const bufferBytes = 256 << 10

// NewReader returns a reader of an input. Only [Reader.Next] reads from it.
func NewReader(in io.Reader, o Options) *Reader {
	if !o.Raw {
		in = textfile.NewReader(in)
	}
	l := &Reader{o: o, watcher: lineWatcher{warn: o.Warn}}
	if o.IdempotencyKeyAt != nil {
		l.kind, l.watcher.wantsDigest = plainText, *o.IdempotencyKeyAt == Digest // the server skips blank lines
	}
	buffer := bufferBytes
	if l.mayHoldValues() {
		buffer += o.MaxBytes
	}
	l.in = bufio.NewReaderSize(in, buffer)
	return l
}

// mayHoldValues reports whether the beginning of the input decides between lines and values.
func (l *Reader) mayHoldValues() bool {
	return l.o.IdempotencyKeyAt != nil && *l.o.IdempotencyKeyAt != Digest
}

// inputKind says what a blank line means where each line is a value.
type inputKind int

const (
	undecided inputKind = iota // only blank lines so far
	jsonLines                  // only objects and arrays so far; blank lines among them are no records
	plainText                  // blank lines are records
)

// begin chooses between lines and JSON values.
func (l *Reader) begin() {
	l.begun = true
	if l.o.Format == Values || l.mayHoldValues() && holdsValues(l.in, *l.o.IdempotencyKeyAt, l.o.MaxBytes) {
		l.values = &valueReader{in: l.in, most: withFormatting(l.o.MaxBytes), grows: l.o.Grows}
		l.kind = plainText
	}
}

// withFormatting is how much JSON text may stand for a record of the given size. An escape takes up to six bytes for
// one, and indentation and the other members of a whole record need space too.
func withFormatting(size int) int { return 6*size + 256<<10 }

// Next returns the next record, or io.EOF. Other errors name the record's position.
func (l *Reader) Next() (Record, error) {
	if !l.begun {
		l.begin()
	}
	if len(l.held) == 0 && l.err == nil {
		if l.kind == plainText || l.o.Raw || l.o.AsText || l.o.Format == WholeRecords || l.o.KeySeparator != "" {
			return l.record()
		}
		l.lookAhead()
	}
	if len(l.held) == 0 {
		return Record{}, l.err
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
func (l *Reader) lookAhead() {
	const maxBlank = 1000
	for {
		r, err := l.record()
		value := bytes.TrimSpace(r.Value)
		switch {
		case err != nil:
			if l.err = err; l.kind == jsonLines || l.o.Grows {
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
func (l *Reader) record() (r Record, err error) {
	text, err := l.text()
	for err == nil && (l.o.Format == WholeRecords || l.o.KeySeparator != "" && !bytes.Contains(text, []byte(l.o.KeySeparator))) && isBlank(text) {
		text, err = l.text()
	}
	switch r.At = l.at; {
	case errors.Is(err, io.EOF):
		l.watcher.end()
		return r, err
	case err != nil:
		return r, err
	case l.o.Format == WholeRecords:
		if r.Record, err = parseRecord(text); err != nil {
			return r, fmt.Errorf("%v is not a record as consume --output json prints it: %w", l.at, err)
		}
	default:
		if err := l.split(text, &r); err != nil {
			return r, fmt.Errorf("%v %w", l.at, err)
		}
	}
	return r, l.checkSize(&r.Record)
}

// split finds the key and the value in the text of a line. Its error completes a sentence about the line.
func (l *Reader) split(text []byte, r *Record) (err error) {
	found := true
	if r.Value = text; l.o.KeySeparator != "" {
		r.Key, r.Value, found = bytes.Cut(text, []byte(l.o.KeySeparator))
	}
	json := l.o.IdempotencyKeyAt != nil && !l.o.AnyLine || // the client checks that before it sends them
		!l.o.AsText && isJSON(r.Value)
	if json {
		r.ValueFormat = producer.FormatJSON
	}
	if l.values == nil && !l.o.AsText {
		l.watcher.see(l.at.Line, text, json)
	}
	if !l.o.Raw {
		l.watcher.checkEncoding(l.at, text)
	}
	switch {
	case !found:
		return fmt.Errorf("has no %q between key and value", l.o.KeySeparator)
	case l.o.RecordKeyAt == nil:
		return nil
	case l.o.IdempotencyKeyAt != nil: // the server takes the key, and says what is wrong with it
		r.Key, _ = recordKeyAt(text, *l.o.RecordKeyAt)
		r.Keyless = r.Key == nil || len(r.Key) > store.MaxKeyBytes
		return nil
	case !json && !isBlank(text) && SyntaxFault(text) != nil:
		return NotJSON("--key-from", text)
	}
	r.Key, err = recordKeyAt(text, *l.o.RecordKeyAt)
	r.Keyless = r.Key == nil
	return err
}

// NotJSON says why a flag cannot work with a line. The error completes a sentence about the line.
func NotJSON(flag string, text []byte) error {
	fault, help := SyntaxFault(text), ""
	if beginsJSON(text) || errors.Is(fault, errSeveralValues) && !looksLikeLog(text) {
		help = "; " + useValues
	}
	return fmt.Errorf("is not JSON, which %s needs: %w%s", flag, fault, help)
}

// checkSize refuses a record that the topic would refuse, while its line number is known.
func (l *Reader) checkSize(r *producer.Record) error {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Name) + len(h.Value)
	}
	switch {
	case len(r.Key) > store.MaxKeyBytes:
		return fmt.Errorf("%v has a key of %d bytes, at most %d are allowed", l.at, len(r.Key), store.MaxKeyBytes)
	case n > l.o.MaxBytes:
		return fmt.Errorf("%v has %d bytes, at most %d are allowed%s", l.at, n, l.o.MaxBytes, l.sizeHelp(r.Value))
	}
	return nil
}

const raiseLimit = "; oncelog topic update --max-batch-bytes raises the limit, as far as serve --max-body-bytes allows"

// isJSON reports whether a line can be stored as JSON. The line null cannot, because it would be a
// tombstone, nor can JSON that strict parsers refuse. They are stored as text.
func isJSON(line []byte) bool {
	return string(bytes.TrimSpace(line)) != "null" && producer.ValidJSON(line)
}
