package codec

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/batch"
)

// MissingKey says what becomes of a record that has no usable idempotency key, and of a line that is not JSON.
type MissingKey struct {
	// Store stores such a record. Otherwise it is refused, and its request with it.
	Store bool
	// WayOut tells the sender of a refused request how to get Store; "": there is no way.
	WayOut string
}

// ParseMissingKey parses the parameter or setting missingKey; "" is the default. The error completes a sentence that
// begins with its name.
func ParseMissingKey(text, wayOut string) (MissingKey, error) {
	if text != "" && text != "refuse" && text != "store" {
		return MissingKey{}, errors.New("must be refuse or store")
	}
	return MissingKey{Store: text == "store", WayOut: wayOut}, nil
}

// Advise adds the way out to a problem about one record.
func (m MissingKey) Advise(err error) error { return advise(err, m.WayOut) }

// advise adds advice to the detail of a malformed-request problem. It returns other errors as they are.
func advise(err error, advice string) error {
	if p, ok := errors.AsType[*problem.Error](err); ok && p.Code == problem.CodeMalformed && advice != "" {
		p.Detail += "; " + advice
	}
	return err
}

// shape is how a body holds its records.
type shape int

const (
	wholeBody shape = iota
	inLines
	inArray
)

// Split is a body that has been cut into records.
type Split struct {
	Values [][]byte // parts of the body

	body     []byte
	bodyType place.Type
	shape    shape
	notJSON  []bool // for each line; nil: all are JSON
}

// SplitBody finds the records of a body: its lines, the elements of a JSON array, or else the whole body, which must be
// JSON. Lines need the type of NDJSON or of JSON, and only under the first can missing allow lines that are not JSON.
func SplitBody(body []byte, t place.Type, missing MissingKey) (Split, error) {
	d := newDecoder(body)
	defer d.release()
	s := Split{body: body, bodyType: t}
	text, err := JSONText(body)
	switch {
	case err != nil:
	case t.Media == MediaNDJSON:
		err = missing.Advise(s.cutLines(d, missing.Store))
	case t.Media == MediaJSON && beginsLikeLines(text): // many shippers have no other label for their lines
		err = advise(s.cutLines(d, false), "lines that are not JSON can only be stored with Content-Type: "+MediaNDJSON)
	case len(text) == 0:
		err = problem.Malformed("", "is empty; expected JSON, or NDJSON with Content-Type: "+MediaNDJSON)
	case bytes.TrimLeft(text, space)[0] == '[':
		err = s.cutArray(d, text)
	default:
		s.Values, err = [][]byte{body}, d.checkSyntax()
	}
	if !strings.HasSuffix(t.Media, "json") && !looksLikeJSON(text) {
		err = advise(err, "each: reads only JSON. For another format, such as protobuf, use digest instead, which takes the whole body as one record")
	}
	return s, err
}

// beginsLikeLines reports whether a text has several lines, of which the first is a whole JSON value.
func beginsLikeLines(text []byte) bool {
	first, rest, _ := bytes.Cut(text[spaceLen(text):], []byte("\n"))
	return !blank(rest) && isJSON(first)
}

func looksLikeJSON(text []byte) bool {
	return bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("["))
}

func isJSON(text []byte) bool { return jsontext.Value(text).IsValid(place.Lenient) }

func (s *Split) cutLines(d *decoder, anyText bool) error {
	s.shape, s.Values = inLines, make([][]byte, 0, CountLines(s.body))
	return d.eachValueLine(anyText, func(line []byte, json bool) {
		s.Values = append(s.Values, line)
		if !json {
			if s.notJSON == nil {
				s.notJSON = make([]bool, cap(s.Values))
			}
			s.notJSON[len(s.Values)-1] = true
		}
	})
}

func (s *Split) cutArray(d *decoder, text []byte) error {
	s.shape = inArray
	d.open(text)
	err := d.array(func() error {
		if err := roomForRecord(len(s.Values)); err != nil {
			return err
		}
		element, err := d.raw()
		s.Values = append(s.Values, element)
		return err
	})
	if err != nil {
		return err
	}
	return d.atEnd()
}

// JSON returns the text of a record in which its keys are found; nil if it is a line that is not JSON.
func (s *Split) JSON(i int) []byte {
	switch {
	case s.shape == wholeBody:
		return bytes.TrimRight(place.TrimBOM(s.body), "\r\n")
	case s.notJSON != nil && s.notJSON[i]:
		return nil
	}
	return s.Values[i]
}

// ValueBytes returns the length of all values together.
func (s *Split) ValueBytes() (n int) {
	for _, v := range s.Values {
		n += len(v)
	}
	return n
}

// Fault returns a malformed-request problem about a record, which it names as its sender would count.
func (s *Split) Fault(i int, detail string) error {
	pointer, name := "", "record 1"
	switch s.shape {
	case inArray:
		pointer, name = "/"+strconv.Itoa(i), "element "+strconv.Itoa(i+1)
	case inLines:
		for number := range lines(place.TrimBOM(s.body)) { // blank lines have numbers too
			if i--; i < 0 {
				pointer, name = "/records/"+strconv.Itoa(number), "line "+strconv.Itoa(number+1)
				break
			}
		}
	case wholeBody:
	}
	p := problem.Malformed(pointer, detail)
	p.Detail = name + ": " + detail
	return p
}

// setValue makes the i-th value that of rec.
func (s *Split) setValue(rec *batch.Record, i int) {
	if s.shape == wholeBody {
		place.SetValue(rec, s.bodyType, s.body)
	} else {
		setLine(rec, s.Values[i], s.JSON(i) != nil)
	}
}

// setLine makes a line, or an element of an array, the value of a record.
func setLine(rec *batch.Record, line []byte, json bool) {
	if json {
		place.SetJSON(rec, line)
	} else {
		rec.Value, rec.ValueForm, rec.ContentType = line, textOrBytes(line), ""
	}
}

// SetKey gives a record its record key, which reads show as text if it is UTF-8. nil: none.
func SetKey(rec *batch.Record, key []byte) { rec.Key, rec.KeyForm = key, textOrBytes(key) }

func textOrBytes(data []byte) batch.Form {
	if utf8.Valid(data) {
		return batch.FormText
	}
	return batch.FormBytes
}
