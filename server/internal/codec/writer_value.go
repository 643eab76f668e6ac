package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/fair"
)

// ValueStyle is the "values" parameter of a request that fetches records. It selects how record values are
// encoded in the response. The empty style returns each value as it was stored: as JSON, text or base64.
type ValueStyle string

const (
	valuesBase64 ValueStyle = "base64" // Records carry only the valueBase64 field.
	valuesBoth   ValueStyle = "both"   // Records carry valueBase64 in addition to value or valueText.

	// ValuesExact returns JSON values without whitespace. If that differs from the stored bytes, the record
	// also carries the original in valueBase64.
	ValuesExact ValueStyle = "exact"

	// ValuesRule is the error message for a "values" parameter that [ValueStyle.Known] rejects.
	ValuesRule = "must be base64, both or exact"
)

// Known reports whether v is one of the styles that a request may specify.
func (v ValueStyle) Known() bool { return v == valuesBase64 || v == valuesBoth || v == ValuesExact }

// valueFormat is the representation of a record value in a response.
type valueFormat int

const (
	formatTombstone valueFormat = iota
	formatJSON
	formatText
	formatBase64
)

// chooseValueFormat decides whether the current record's value is sent as JSON, text, base64 or a tombstone. A
// JSON value may still start with a byte order mark.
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

var formatByStoredForm = [...]valueFormat{
	batch.FormBytes: formatBase64,
	batch.FormText:  formatText,
	batch.FormJSON:  formatJSON,
}

// appendValue appends the current record's value as the JSON field "value", "valueText" or "valueBase64". If
// the client asked for values=both or values=exact, it may add "valueBase64" as a second field.
func (w *Writer) appendValue(b []byte) []byte {
	value := w.rec.Value
	encoded := w.values == valuesBoth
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

// appendJSON appends the valid JSON v, and returns how many of its bytes were written. It normally copies v
// unchanged. It strips the whitespace if the style is ValuesExact, or if v has line breaks and the response
// format needs each record on one line.
func (w *Writer) appendJSON(b, v []byte) (_ []byte, written int) {
	has := func(c byte) bool { return bytes.IndexByte(v, c) >= 0 }
	exact := w.values == ValuesExact
	oneLine := exact || w.media != MediaJSON
	compact := oneLine && (has('\n') || has('\r')) || exact && (has(' ') || has('\t'))
	if !compact {
		return w.appendInChunks(b, v), len(v)
	}

	for len(v) > 0 {
		n := indexWhitespaceOutsideStrings(v)
		b = w.appendInChunks(w.flushIfFull(b), v[:n])
		written += n
		v = bytes.TrimLeft(v[n:], " \t\r\n")
	}
	return b, written
}

// indexWhitespaceOutsideStrings returns how many bytes of JSON come before the first whitespace between its tokens.
// An export calls it for most values, so it examines eight bytes at once where it can.
func indexWhitespaceOutsideStrings(v []byte) int {
	inString := false
	for i := 0; i < len(v); {
		if i+8 <= len(v) {
			if endsInString, ok := skipJSONWord(binary.LittleEndian.Uint64(v[i:]), inString); ok {
				i, inString = i+8, endsInString
				continue
			}
		}

		for end := min(i+8, len(v)); i < end; i++ {
			switch c := v[i]; {
			case c == '"':
				inString = !inString
			case c == '\\':
				i++
			case c <= ' ' && !inString:
				return i
			}
		}
	}
	return len(v)
}

// skipJSONWord reports whether eight packed bytes of JSON end within a string. ok is false if they have a backslash,
// or whitespace outside strings.
func skipJSONWord(word uint64, beginsInString bool) (endsInString, ok bool) {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	// atMost returns 1 in each byte of x that does not exceed limit, and 0 in the others.
	atMost := func(x, limit uint64) uint64 { return (tops &^ (((x &^ tops) + ones*(0x7f-limit)) | x)) >> 7 }

	quotes := atMost(word^(ones*'"'), 0)
	if beginsInString {
		quotes++
	}
	// The multiplication gives each byte the number of quotes up to it, which is odd within a string.
	inString := (quotes * ones) & ones
	backslashes, whitespace := atMost(word^(ones*'\\'), 0), atMost(word, ' ')&^inString
	return inString>>56 != 0, backslashes == 0 && whitespace == 0
}

// appendInChunks appends data to b, which must be w's buffer. It flushes after each chunk, so that a streaming
// response never buffers a full copy of a large value.
func (w *Writer) appendInChunks(b, data []byte) []byte {
	for ; len(data) > FlushAt; data = data[FlushAt:] {
		b = w.flushIfFull(append(b, data[:FlushAt]...))
	}
	return append(b, data...)
}

// flushIfFull sends b, which must be w's buffer, if it is full and the response is being streamed. It returns
// the buffer to continue with.
func (w *Writer) flushIfFull(b []byte) []byte {
	if len(b) < FlushAt || !w.sink.Begun() {
		return b
	}
	fair.GiveWay()
	_ = w.sendChunk(b, true) // If this send fails, the next one fails too and reports the error.
	return b[:0]
}

// appendJSONString appends text as a quoted JSON string to b, which must be w's buffer. Escaping can make a
// string six times as long, so long strings are flushed in chunks.
func appendJSONString[T ~string | ~[]byte](w *Writer, b []byte, text T) []byte {
	// Most strings need no escaping, and copying them directly is three times as fast.
	if len(text) <= FlushAt && needsNoJSONEscapes([]byte(text)) {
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
		// AppendQuote fails only for invalid UTF-8, which the server never stores as text.
		b, _ = jsontext.AppendQuote(b, text[done:n])
		// Remove the quotes that AppendQuote put around this chunk.
		b = append(b[:at], b[at+1:len(b)-1]...)
		text = text[n:]
	}
	return append(b, '"')
}

// needsNoJSONEscapes reports whether text is ASCII that needs no escapes in a JSON string.
func needsNoJSONEscapes(text []byte) bool {
	for ; len(text) >= 32; text = text[32:] {
		words := text[:32]
		found := maskBytesNeedingJSONEscape(binary.LittleEndian.Uint64(words)) |
			maskBytesNeedingJSONEscape(binary.LittleEndian.Uint64(words[8:])) |
			maskBytesNeedingJSONEscape(binary.LittleEndian.Uint64(words[16:])) |
			maskBytesNeedingJSONEscape(binary.LittleEndian.Uint64(words[24:]))
		if found != 0 {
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

// maskBytesNeedingJSONEscape tests eight packed bytes at once, and sets the top bit of each byte that is a
// quote, a backslash or not printable ASCII. It returns 0 if there is none. Only the lowest set bit is
// reliable, because a carry or borrow from that byte can flag higher bytes too.
func maskBytesNeedingJSONEscape(word uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	control := word - ones*' '             // detects control characters, which are below 0x20
	high := word | (word + ones)           // detects DEL and non-ASCII bytes
	quote := (word ^ ones*'"') - ones      // detects quotation marks
	backslash := (word ^ ones*'\\') - ones // detects backslashes
	return (control | high | quote | backslash) & tops
}

// appendQuotedBase64 appends data as a JSON string in base64.
func (w *Writer) appendQuotedBase64(b, data []byte) []byte {
	return append(w.appendBase64InChunks(append(b, '"'), data), '"')
}

// appendBase64InChunks appends data in base64 to b, which must be w's buffer. Long data is flushed in chunks.
func (w *Writer) appendBase64InChunks(b, data []byte) []byte {
	const chunk = FlushAt / 4 * 3 // A multiple of three bytes encodes to base64 without padding.
	for ; len(data) > chunk; data = data[chunk:] {
		b = w.flushIfFull(base64.StdEncoding.AppendEncode(b, data[:chunk]))
	}
	return base64.StdEncoding.AppendEncode(b, data)
}

// parseContentType parses the media type of a raw body. It caches the result, because consecutive records often
// have the same type.
func (w *Writer) parseContentType(contentType string) place.Type {
	if contentType != w.rawType.Field {
		w.rawType, _ = place.ParseType(contentType) // A value with an invalid Content-Type is returned in base64.
		w.rawType.Field = contentType
	}
	return w.rawType
}
