package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/fair"
)

// ValueStyle is the parameter values of a read or a claim; "": each value in the form in which it was stored.
type ValueStyle string

const (
	valuesBase64 ValueStyle = "base64" // only valueBase64
	valuesBoth   ValueStyle = "both"   // valueBase64 beside value or valueText

	// ValuesExact has JSON without whitespace, and valueBase64 beside it if that has changed the value's bytes.
	ValuesExact ValueStyle = "exact"

	// ValuesRule says what Known accepts.
	ValuesRule = "must be base64, both or exact"
)

// Known reports whether a request may ask for the style.
func (v ValueStyle) Known() bool { return v == valuesBase64 || v == valuesBoth || v == ValuesExact }

// valueFormat is how an answer shows a value.
type valueFormat int

const (
	formatTombstone valueFormat = iota // a tombstone
	formatJSON
	formatText
	formatBase64
)

// chooseValueFormat returns how the value of the record is shown. JSON may have a byte order mark.
func (w *Writer) chooseValueFormat() valueFormat {
	r := &w.rec
	switch {
	case r.Value == nil:
		return formatTombstone
	case w.values == valuesBase64:
		return formatBase64
	}
	shown := r.ValueForm
	if shown == batch.FormRaw {
		shown, _ = w.parseContentType(r.ContentType).ReadForm(r.Value, place.Portable)
	}
	return formatByStoredForm[shown]
}

var formatByStoredForm = [...]valueFormat{batch.FormBytes: formatBase64, batch.FormText: formatText, batch.FormJSON: formatJSON}

// appendValue appends the members that hold the value.
func (w *Writer) appendValue(b []byte) []byte {
	value, encoded := w.rec.Value, w.values == valuesBoth
	switch w.chooseValueFormat() {
	case formatTombstone:
		return append(b, `,"value":null`...)
	case formatJSON:
		var written int
		b, written = w.appendJSON(append(b, `,"value":`...), place.TrimBOM(value))
		encoded = encoded || w.values == ValuesExact && written < len(value)
	case formatText:
		b = appendJSONString(w, append(b, `,"valueText":`...), value)
	case formatBase64:
		encoded = true
	}
	if !encoded {
		return b
	}
	return w.appendQuotedBase64(append(b, `,"valueBase64":`...), value)
}

// appendJSON appends valid JSON, and returns how many of its bytes it has written. It keeps all of them, unless the
// style is ValuesExact, or the JSON has line breaks and the record must fit on one line. Then it leaves out the whitespace.
func (w *Writer) appendJSON(b, v []byte) (_ []byte, written int) {
	has := func(c byte) bool { return bytes.IndexByte(v, c) >= 0 }
	exact := w.values == ValuesExact
	if compact := (exact || w.media != MediaJSON) && (has('\n') || has('\r')) || exact && (has(' ') || has('\t')); !compact {
		return w.appendInChunks(b, v), len(v)
	}
	for len(v) > 0 {
		n := indexWhitespaceOutsideStrings(v)
		b, written = w.appendInChunks(w.flushIfFull(b), v[:n]), written+n
		v = bytes.TrimLeft(v[n:], " \t\r\n")
	}
	return b, written
}

// indexWhitespaceOutsideStrings returns how many bytes of JSON come before the first whitespace between its tokens.
func indexWhitespaceOutsideStrings(v []byte) int {
	inString := false
	for i := 0; i < len(v); i++ {
		switch c := v[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case c <= ' ' && !inString:
			return i
		}
	}
	return len(v)
}

// appendInChunks appends data to b, the buffer of w, without ever holding a second copy of a large value.
func (w *Writer) appendInChunks(b, data []byte) []byte {
	for ; len(data) > FlushAt; data = data[FlushAt:] {
		b = w.flushIfFull(append(b, data[:FlushAt]...))
	}
	return append(b, data...)
}

// flushIfFull sends b, the buffer of w, if it is full and the answer has begun. It returns the buffer to continue with.
func (w *Writer) flushIfFull(b []byte) []byte {
	if len(b) < FlushAt || !w.sink.Begun() {
		return b
	}
	fair.GiveWay()
	_ = w.send(b, true) // if this fails, so does the next write
	return b[:0]
}

// appendJSONString appends a JSON string to b, the buffer of w. Escapes can make a text six times as long, so it sends long ones
// in pieces.
func appendJSONString[T ~string | ~[]byte](w *Writer, b []byte, text T) []byte {
	if len(text) <= FlushAt && needsNoJSONEscapes([]byte(text)) { // three times as fast, and true for most text
		b = append(b, '"')
		b = append(b, text...)
		return append(b, '"')
	}
	for b = append(b, '"'); len(text) > 0; {
		b = w.flushIfFull(b)
		n := min(len(text), FlushAt/4)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n++
		}
		var done int
		b, done = escapeQuotes(b, []byte(text[:n]))
		at := len(b)
		b, _ = jsontext.AppendQuote(b, text[done:n])            // fails only for invalid UTF-8, which appends refuse
		b, text = append(b[:at], b[at+1:len(b)-1]...), text[n:] // without its quotes
	}
	return append(b, '"')
}

// needsNoJSONEscapes reports whether text is ASCII that needs no escapes in a JSON string.
func needsNoJSONEscapes(text []byte) bool {
	for ; len(text) >= 32; text = text[32:] {
		words := text[:32]
		if jsonEscapeMask(binary.LittleEndian.Uint64(words))|jsonEscapeMask(binary.LittleEndian.Uint64(words[8:]))|
			jsonEscapeMask(binary.LittleEndian.Uint64(words[16:]))|jsonEscapeMask(binary.LittleEndian.Uint64(words[24:])) != 0 {
			return false
		}
	}
	for _, c := range text {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// jsonEscapeMask returns 0 if all eight bytes of w are plain. Each term sets the top bit of the bytes
// that it detects. A borrow or carry can set a wrong bit only above a byte that is itself not
// plain, so the result is right.
func jsonEscapeMask(w uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	control := w - ones*' '             // below a space
	high := w | (w + ones)              // above a tilde
	quote := (w ^ ones*'"') - ones      // a quotation mark
	backslash := (w ^ ones*'\\') - ones // a backslash
	return (control | high | quote | backslash) & tops
}

// appendQuotedBase64 appends data as a JSON string in base64.
func (w *Writer) appendQuotedBase64(b, data []byte) []byte {
	return append(w.appendBase64InChunks(append(b, '"'), data), '"')
}

// appendBase64InChunks appends data in base64 to b, the buffer of w. It sends long data in pieces.
func (w *Writer) appendBase64InChunks(b, data []byte) []byte {
	const chunk = FlushAt / 4 * 3 // a multiple of three needs no padding
	for ; len(data) > chunk; data = data[chunk:] {
		b = w.flushIfFull(base64.StdEncoding.AppendEncode(b, data[:chunk]))
	}
	return base64.StdEncoding.AppendEncode(b, data)
}

// parseContentType parses the media type of a raw body. It caches the result, because consecutive records often have the same type.
func (w *Writer) parseContentType(contentType string) place.Type {
	if contentType != w.rawType.Field {
		w.rawType, _ = place.ParseType(contentType) // A body with a malformed type is shown as bytes.
		w.rawType.Field = contentType
	}
	return w.rawType
}
