package codec

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// MediaCSV is the media type of an export in CSV (RFC 4180).
const MediaCSV = "text/csv; charset=utf-8"

const csvHeader = "partition,offset,timestamp,key,keyBase64,form,value,contentType,headers\r\n"

// Escape is the value of a CSV export's "escape" query parameter. It selects the protection against CSV
// injection, in which a spreadsheet evaluates record data as a formula.
type Escape string

// The modes of formula escaping in a CSV export.
const (
	// EscapeDefault keeps keys and values exact. Where one could run as a formula, it uses another encoding: base64
	// for text, and JSON's own escapes for JSON.
	EscapeDefault Escape = ""
	// EscapeNone does not escape formulas.
	EscapeNone Escape = "none"
	// EscapeSpreadsheet keeps text readable, and puts an apostrophe before each formula; see csv_spreadsheet.go.
	EscapeSpreadsheet Escape = "spreadsheet"
)

// BeginExport starts an export, and writes the byte order mark and CSV header row where they apply.
//
// The writer calls stop before it sends each chunk, and aborts the export if stop returns an error. It aborts
// even in the middle of a large record, so that a slow client promptly receives the final error line from
// [Writer.BreakOff].
func (w *Writer) BeginExport(escape Escape, stop func() error) {
	w.stop = stop
	w.escape = escape
	if escape == EscapeSpreadsheet {
		w.buf = append(w.buf, byteOrderMark...)
	}
	if w.media == MediaCSV {
		w.buf = append(w.buf, csvHeader...)
	}
}

// BreakOff aborts a failed export with a deliberately invalid line, which has an unclosed quote and a byte that
// is not UTF-8. Closing the connection would not be enough: `curl | psql` would commit the rows received so
// far, and a proxy may end the response as if it were complete.
func (w *Writer) BreakOff(cause store.Code) {
	if w.stopErr != nil {
		w.buf, w.stopErr = w.buf[:0], nil
	}

	switch {
	case w.endsMidRecord && w.media == MediaCSV:
		// A partly sent CSV row always ends inside a quoted cell, so close that quote first.
		w.buf = append(w.buf, "\"\r\n"...)
	case w.endsMidRecord:
		w.buf = append(w.buf, '\n')
	}

	if w.media != MediaCSV {
		w.buf = append(w.buf, `{"error":`...)
	}
	w.buf = append(w.buf, `"the export is incomplete: `+string(cause)+" \xff"...)
}

// writeCSVRow writes w.rec as one CSV row. An absent field becomes an unquoted empty cell, which Postgres
// imports as NULL.
func (w *Writer) writeCSVRow(offset int64, appended time.Time) {
	r := &w.rec
	w.cell = cellLengthBudget{remaining: unlimitedCellChars}
	if w.escape == EscapeSpreadsheet {
		w.cell.remaining = firstCellChars
	}

	b := append(strconv.AppendInt(w.buf, int64(w.partition), 10), ',')
	b = append(strconv.AppendInt(b, offset, 10), ',')
	b = append(append(b, bytes.Trim(w.timestampJSON(appended), `"`)...), ',')

	switch {
	case r.Key == nil:
		b = append(b, ',')
	case r.KeyForm == batch.FormText && !w.needsBase64(r.Key):
		b = append(w.appendTextCell(b, r.Key), ',')
	default:
		b = w.appendBase64Cell(append(b, ','), r.Key)
	}

	switch form := w.chooseValueFormat(); {
	case form == formatTombstone:
		b = append(b, ",none,"...)
	case form == formatJSON:
		b = w.endCell(w.appendJSONInCell(append(b, `,json,"`...), r.Value))
	case form == formatText && !w.needsBase64(r.Value):
		b = w.appendTextCell(append(b, ",text,"...), r.Value)
	default:
		b = w.appendBase64Cell(append(b, ",base64,"...), r.Value)
	}

	b = append(b, ',')
	if r.ValueForm == batch.FormRaw && r.ContentType != "" {
		b = w.appendContentTypeCell(b, r.ContentType)
	}
	w.buf = append(w.appendHeadersCell(append(b, ',')), '\r', '\n')
}

// needsBase64 reports whether a key or value that is text must be exported in base64 all the same.
func (w *Writer) needsBase64(text []byte) bool {
	hasNUL := bytes.IndexByte(text, 0) >= 0 // which Postgres cannot store in a text column
	return hasNUL || w.escape == EscapeDefault && hasFormula(text)
}

// appendTextCell appends a key or value for which needsBase64 is false.
func (w *Writer) appendTextCell(b, text []byte) []byte {
	if w.escape == EscapeSpreadsheet {
		return w.appendCellWithApostrophes(b, text)
	}
	return append(w.appendWithDoubledQuotes(append(b, '"'), text), '"')
}

// appendContentTypeCell appends a media type. There is no base64 column for it, so one that could run as a formula
// gets apostrophes by default too.
func (w *Writer) appendContentTypeCell(b []byte, contentType string) []byte {
	text := []byte(strings.ReplaceAll(contentType, "\x00", "\ufffd"))
	if w.escape == EscapeDefault && hasFormula(text) {
		return w.appendCellWithApostrophes(b, text)
	}
	return w.appendTextCell(b, text)
}

// appendJSONInCell appends valid JSON to a CSV cell whose opening quote has already been written. The start of JSON
// is harmless, because only a number can begin with a sign.
func (w *Writer) appendJSONInCell(b, v []byte) []byte {
	if w.escape == EscapeSpreadsheet || w.escape == EscapeDefault && hasFormulaAfterSeparator(v) {
		return w.appendSpreadsheetSafeJSON(b, v)
	}
	return w.appendWithDoubledQuotes(b, v)
}

func (w *Writer) appendBase64Cell(b, data []byte) []byte {
	// The base64 digit with the value 62 is "+", the only one that can start a spreadsheet formula. The apostrophe
	// loses nothing, because it is not a digit of base64. Text never needs it: no UTF-8 begins with such a byte.
	const plus = 62
	b = append(b, '"')
	if w.escape != EscapeNone && len(data) > 0 && data[0]>>2 == plus {
		b = append(b, '\'')
	}

	if w.escape == EscapeSpreadsheet {
		data = w.truncateToFitBase64Cell(data)
	}
	return w.endCell(w.appendBase64InChunks(b, data))
}

// appendHeadersCell appends a CSV cell with the record's headers, as the JSON array that read responses use.
func (w *Writer) appendHeadersCell(b []byte) []byte {
	b = append(b, `"[`...)
	for i, h := range w.rec.Headers {
		if i > 0 && !w.cell.truncated {
			b = append(b, ',')
		}

		// AppendQuote fails only for invalid UTF-8, and the server never stores a header with invalid UTF-8.
		w.header, _ = jsontext.AppendQuote(append(w.header[:0], `{"name":`...), h.Name)
		w.header, _ = jsontext.AppendQuote(append(w.header, `,"value":`...), h.Value)
		w.header = append(w.header, '}')
		b = w.appendJSONInCell(b, w.header)
	}
	return w.endCell(append(b, ']'))
}

// appendWithDoubledQuotes appends text to b, and doubles each quotation mark as CSV requires. b must be w's
// buffer, because long text is flushed in chunks.
func (w *Writer) appendWithDoubledQuotes(b, text []byte) []byte {
	for chunk := range slices.Chunk(text, FlushAt/2) {
		b = slices.Grow(w.flushIfFull(b), 2*len(chunk))
		out, n := b[len(b):cap(b)], 0
		// Double each quote without searching for it, which would be slow in quote-heavy JSON. The loop writes
		// a quote after every byte, and the next byte overwrites that quote unless it is needed.
		for _, c := range chunk {
			out[n], out[n+1] = c, '"'
			n++
			if c == '"' {
				n++
			}
		}
		b = b[:len(b)+n]
	}
	return b
}
