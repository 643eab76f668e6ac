package codec

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/server/internal/place"
)

// sniffBytes is how much of a request body is inspected to decide whether it is a damaged JSON batch. The start
// of the body is enough, because at most four short numeric fields precede a batch's "records" field.
const sniffBytes = 1024

// inspectedBody holds what [mistakenBatchRules] need to know about a body. It is passed by value, because a
// pointer would escape to the heap on every append.
type inspectedBody struct {
	bytes []byte
	head  []byte // the first sniffBytes bytes, without the padding of UTF-16 and UTF-32
	shape jsonShape
	// outline is head without quotes, escapes and whitespace, which shells and editors change. It is empty if
	// the body cannot be a damaged batch, so that ordinary values need no pattern matching.
	outline string
}

// jsonShape classifies a body by the JSON that it starts with.
type jsonShape int

const (
	shapeOther       jsonShape = iota
	shapeObject                // one valid object without a "records" field
	shapeJSONBatch             // one valid object with a "records" field
	shapeRecordLines           // two or more record objects in a row
	shapeRecordArray           // an array of record objects
)

var (
	// pastedPreamble matches the comments and Markdown fences that come along when a batch is copied from an example.
	pastedPreamble = regexp.MustCompile(`^(\s|\x{feff}|//.*|/\*(?s:.*?)\*/|\x60{3}\w*)+`)

	percentEscape = regexp.MustCompile(`%[[:xdigit:]]{2}`)
)

func (d *decoder) inspect(body []byte) inspectedBody {
	b := inspectedBody{bytes: body, head: body[:min(len(body), sniffBytes)]}
	if b.shape = shapeOfObject(body); b.shape != shapeOther {
		return b
	}

	text := body
	if strings.HasPrefix(place.Encoding(body), "UTF-") { // ASCII in UTF-16 or UTF-32 is padded with zero bytes.
		b.head = bytes.ReplaceAll(b.head, []byte{0}, nil)
		text = bytes.TrimPrefix(bytes.TrimPrefix(b.head, []byte("\xff\xfe")), []byte("\xfe\xff"))
	}

	if b.shape = d.shapeOfRecordList(text); b.shape == shapeOther {
		b.shape = d.shapeOfRecordList(repairNearJSON(text))
	}

	mentionsBatchField := bytes.Contains(b.head, []byte("records")) ||
		bytes.Contains(b.head, []byte("pid")) ||
		bytes.Contains(b.head, []byte("baseSeq"))
	if mentionsBatchField {
		b.outline = stripQuotingAndSpace(b.head[len(pastedPreamble.Find(b.head)):])
	}
	return b
}

// shapeOfObject returns shapeObject or shapeJSONBatch if body is one valid JSON object, and otherwise shapeOther.
func shapeOfObject(body []byte) jsonShape {
	text := place.TrimBOM(body)
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return shapeOther
	}

	var object struct {
		Records jsontext.Value `json:"records"`
	}
	switch {
	case json.Unmarshal(text, &object, place.Lenient) != nil:
		return shapeOther
	case object.Records == nil:
		return shapeObject
	}
	return shapeJSONBatch
}

// shapeOfRecordList returns shapeRecordLines or shapeRecordArray if text is such a list, and otherwise
// shapeOther. It looks at the first two records only, so it also recognises a list that is damaged further on.
// Line breaks and commas between the records are optional, because curl -d removes the former.
func (d *decoder) shapeOfRecordList(text []byte) jsonShape {
	text, inArray := bytes.CutPrefix(trimSpaceAndBOM(text), []byte("["))
	rest, isRecord := d.cutRecordObject(text)
	if !isRecord {
		return shapeOther
	}

	rest = bytes.TrimPrefix(trimSpaceAndBOM(rest), []byte(","))
	_, hasSecond := d.cutRecordObject(rest)
	switch {
	case inArray && (hasSecond || string(bytes.TrimSpace(rest)) == "]"):
		return shapeRecordArray
	case hasSecond:
		return shapeRecordLines
	}
	return shapeOther
}

// repairNearJSON returns the start of text without two common flaws that would hide a list of records: a pasted
// preamble, and the NaN and Infinity that Python writes. It returns nil if text has neither.
func repairNearJSON(text []byte) (repaired []byte) {
	text = trimSpaceAndBOM(text[:min(len(text), sniffBytes)])
	switch string(text[:min(len(text), 2)]) {
	case "//", "/*", "``":
		text = text[len(pastedPreamble.Find(text)):]
		repaired = text
	}

	couldBeList := bytes.HasPrefix(text, []byte("{")) || bytes.HasPrefix(text, []byte("["))
	if couldBeList && (bytes.Contains(text, []byte("NaN")) || bytes.Contains(text, []byte("Infinity"))) {
		repaired = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("NaN"), []byte("0")), []byte("Infinity"), []byte("0"))
	}
	return repaired
}

// cutRecordObject reports whether text starts with a JSON object that has a value and no fields but those of a
// record, and returns the text after it. It stops at the first other field, so an ordinary value costs little.
func (d *decoder) cutRecordObject(text []byte) (rest []byte, isRecord bool) {
	if text = trimSpaceAndBOM(text); !bytes.HasPrefix(text, []byte("{")) {
		return nil, false
	}

	d.resetInput(text)
	_, err := d.dec.ReadToken()
	for err == nil && d.dec.PeekKind() == '"' {
		var quoted []byte
		if quoted, err = d.dec.ReadValue(); err != nil {
			return nil, false
		}

		name := quoted[1 : len(quoted)-1]
		if !slices.ContainsFunc(d.recordFields, func(field jsonFieldSpec) bool { return field.name == string(name) }) {
			return nil, false
		}

		isRecord = isRecord || bytes.HasPrefix(name, []byte("value"))
		_, err = d.dec.ReadValue()
	}
	if err != nil {
		return text[d.dec.InputOffset():], false
	}

	_, err = d.dec.ReadToken()
	return text[d.dec.InputOffset():], isRecord && err == nil
}

// trimSpaceAndBOM removes leading whitespace, and a byte order mark within it. Concatenated files can have such
// a mark before any line.
func trimSpaceAndBOM(text []byte) []byte {
	text = place.TrimBOM(text[leadingSpaceLen(text):])
	return text[leadingSpaceLen(text):]
}

// stripQuotingAndSpace normalizes JSON that a shell or editor may have mangled, for pattern matching. It
// decodes percent escapes, and removes whitespace, quotes, escape characters and byte order marks.
func stripQuotingAndSpace(head []byte) string {
	decoded := percentEscape.ReplaceAllStringFunc(string(head), func(escape string) string {
		character, _ := url.PathUnescape(escape) // The pattern only matches valid escapes.
		return character
	})

	return strings.Map(func(c rune) rune {
		if c <= ' ' || strings.ContainsRune("\"'`\\^+“”„‘’\u00a0\u200b\ufeff\ufffd", c) {
			return -1
		}
		return c
	}, decoded)
}
