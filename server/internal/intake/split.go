package intake

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// shape is how a body holds its records.
type shape int

const (
	wholeBody shape = iota
	inLines
	inArray
)

// space is the white space of JSON.
const space = " \t\r\n"

// split is a body that has been cut into records.
type split struct {
	body    []byte
	shape   shape
	values  [][]byte     // parts of the body
	notJSON []bool       // for each line; nil: all are JSON
	whole   batch.Record // the value with its form, if the shape is wholeBody
}

// cut finds the records of a body. With one idempotency key, they are the lines of NDJSON, or else the whole body.
func cut(r *Rules, req *Request) (s split, err error) {
	s.body = req.Body
	switch t := req.Type; {
	case r.KeyForEach():
		if r.AssumeJSON && t.Media != place.MediaNDJSON {
			t = place.Type{Field: place.MediaJSON, Media: place.MediaJSON}
		}
		err = s.cutJSON(r, t)
	case t.Media == place.MediaNDJSON && !r.WholeBody:
		err = s.cutLinesOfOneKey(r)
	default:
		s.takeWhole(r, t)
		if t.Media == place.MediaJSON && s.whole.ValueForm != batch.FormJSON && !r.WholeBody {
			err = codec.CheckSyntax(s.body)
		}
	}
	return s, err
}

// cutLinesOfOneKey finds lines that share one idempotency key. If there are several, the rules cannot take a key from them.
func (s *split) cutLinesOfOneKey(r *Rules) error {
	if r.RecordKeyFrom != nil && codec.CountLines(s.body) > 1 {
		return problem.Malformed("keyFrom", "needs an idempotency key for each line, such as idempotencyKeyFrom=each:/id, "+
			"because the lines may go to different partitions and are then not stored as one batch")
	}
	if err := s.cutLines(r.MissingKey.Store); err != nil {
		return advise(err, r.MissingKey.WayOut)
	}
	if len(s.values) > 1 && r.hasIDPart(place.Body) {
		return problem.Malformed("idempotencyKeyFrom", "cannot be in the body when the body has several lines, because they would share one idempotency key; "+
			"use each:/POINTER to give each line its own key, or use digest or a header to have one key for all lines")
	}
	return nil
}

// cutJSON finds records that each have an idempotency key: the lines of the body, the elements of a JSON array, or else
// the whole body, which must be JSON. Lines need the type of NDJSON or of JSON, and only under the first can MissingKey
// allow lines that are not JSON.
func (s *split) cutJSON(r *Rules, t place.Type) error {
	text, err := codec.JSONText(s.body)
	switch {
	case err != nil:
	case t.Media == place.MediaNDJSON:
		err = advise(s.cutLines(r.MissingKey.Store), r.MissingKey.WayOut)
	case t.Media == place.MediaJSON && beginsLikeLines(text): // many shippers have no other label for their lines
		err = advise(s.cutLines(false), "lines that are not JSON can only be stored with Content-Type: "+place.MediaNDJSON)
	case len(text) == 0:
		err = problem.Malformed("", "is empty; expected JSON, or NDJSON with Content-Type: "+place.MediaNDJSON)
	case bytes.TrimLeft(text, space)[0] == '[':
		s.shape = inArray
		s.values, err = codec.Elements(text)
	default:
		if err = codec.CheckSyntax(s.body); err == nil {
			s.takeWhole(r, t)
		}
	}
	if !strings.HasSuffix(t.Media, "json") && !bytes.HasPrefix(text, []byte("{")) && !bytes.HasPrefix(text, []byte("[")) {
		err = advise(err, "each: reads only JSON. For another format, such as protobuf, use digest instead, which takes the whole body as one record")
	}
	return err
}

// beginsLikeLines reports whether a text has several lines, of which the first is a whole JSON value.
func beginsLikeLines(text []byte) bool {
	first, _, several := bytes.Cut(bytes.Trim(text, space), []byte("\n"))
	return several && jsontext.Value(first).IsValid(place.Lenient)
}

func (s *split) cutLines(anyText bool) error {
	s.shape, s.values = inLines, make([][]byte, 0, codec.CountLines(s.body))
	return codec.EachValueLine(s.body, anyText, func(line []byte, json bool) {
		s.values = append(s.values, line)
		if !json {
			if s.notJSON == nil {
				s.notJSON = make([]bool, cap(s.values))
			}
			s.notJSON[len(s.values)-1] = true
		}
	})
}

// takeWhole makes the body one record, and chooses its form.
func (s *split) takeWhole(r *Rules, t place.Type) {
	s.values = [][]byte{s.body}
	place.SetValue(&s.whole, t, s.body)
	isJSON := s.whole.ValueForm == batch.FormJSON
	if r.WholeBody && !isJSON || r.KeepNull && isJSON && string(bytes.Trim(s.body, space)) == "null" {
		s.whole.ValueForm, s.whole.ContentType = batch.FormRaw, t.Field
		if t.Field == "" || len(t.Field) > store.MaxContentType {
			s.whole.ContentType = place.MediaBytes
		}
	}
}

// setValue makes the i-th value that of rec.
func (s *split) setValue(rec *batch.Record, i int) {
	switch value := s.values[i]; {
	case s.shape == wholeBody:
		rec.Value, rec.ValueForm, rec.ContentType = s.whole.Value, s.whole.ValueForm, s.whole.ContentType
	case s.json(i) != nil:
		place.SetJSON(rec, value)
	default:
		rec.Value, rec.ValueForm, rec.ContentType = value, textOrBytes(value), ""
	}
}

// json returns the text of a record in which its keys are found; nil if it is a line that is not JSON.
func (s *split) json(i int) []byte {
	switch {
	case s.shape == wholeBody:
		return bytes.TrimRight(place.TrimBOM(s.body), "\r\n")
	case s.notJSON != nil && s.notJSON[i]:
		return nil
	}
	return s.values[i]
}

// fault returns a malformed-request problem about a record, which it names as its sender would count.
func (s *split) fault(i int, detail string) error {
	pointer, name := "", "record 1"
	switch s.shape {
	case inArray:
		pointer, name = "/"+strconv.Itoa(i), "element "+strconv.Itoa(i+1)
	case inLines:
		for number := range codec.Lines(place.TrimBOM(s.body)) { // blank lines have numbers too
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
