package codec

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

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
	// EscapeStarts, the default, puts an apostrophe before a cell that starts like a formula.
	EscapeStarts Escape = ""
	// EscapeNone does not escape formulas.
	EscapeNone Escape = "none"
	// EscapeSpreadsheet escapes formulas both at the start of a cell and inside it; see csv_spreadsheet.go.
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
	w.cell = cellLengthBudget{remaining: firstCellChars}

	b := append(strconv.AppendInt(w.buf, int64(w.partition), 10), ',')
	b = append(strconv.AppendInt(b, offset, 10), ',')
	b = append(append(b, bytes.Trim(w.timestampJSON(appended), `"`)...), ',')

	switch {
	case r.Key == nil:
		b = append(b, ',')
	case r.KeyForm == batch.FormText && !hasNUL(r.Key):
		b = append(w.appendTextCell(b, r.Key), ',')
	default:
		b = w.appendBase64Cell(append(b, ','), r.Key)
	}

	switch form := w.chooseValueFormat(); {
	case form == formatTombstone:
		b = append(b, ",none,"...)
	case form == formatJSON:
		b = w.endCell(w.appendJSONInCell(append(b, `,json,"`...), r.Value))
	case form == formatText && !hasNUL(r.Value):
		b = w.appendTextCell(append(b, ",text,"...), r.Value)
	default:
		b = w.appendBase64Cell(append(b, ",base64,"...), r.Value)
	}

	b = append(b, ',')
	if r.ValueForm == batch.FormRaw && r.ContentType != "" {
		b = w.appendTextCell(b, []byte(strings.ReplaceAll(r.ContentType, "\x00", "\ufffd")))
	}
	w.buf = append(w.appendHeadersCell(append(b, ',')), '\r', '\n')
}

// hasNUL reports whether text contains a NUL byte, which Postgres cannot store in a text column.
func hasNUL(text []byte) bool { return bytes.IndexByte(text, 0) >= 0 }

// formulaStartChars holds the characters that can start a spreadsheet formula, and the apostrophe that escapes
// them.
const formulaStartChars = "=+-@\t\r\n'"

func (w *Writer) appendTextCell(b, text []byte) []byte {
	b = append(b, '"')
	if w.needsFormulaEscape(text) {
		b = append(b, '\'')
	}
	if w.escape == EscapeSpreadsheet {
		return w.endCell(w.appendWithFormulasEscaped(b, text))
	}
	return append(w.appendWithDoubledQuotes(b, text), '"')
}

// needsFormulaEscape reports whether a CSV cell with this text needs a leading apostrophe, which keeps a
// spreadsheet from evaluating it as a formula.
func (w *Writer) needsFormulaEscape(text []byte) bool {
	if w.escape == EscapeSpreadsheet {
		if _, formula := startsWithFormula(text); formula {
			return true
		}
	}
	return w.escape != EscapeNone && len(text) > 0 && strings.IndexByte(formulaStartChars, text[0]) >= 0
}

// appendJSONInCell appends valid JSON to a CSV cell whose opening quote has already been written.
func (w *Writer) appendJSONInCell(b, v []byte) []byte {
	if w.escape == EscapeSpreadsheet {
		return w.appendSpreadsheetSafeJSON(b, v)
	}
	return w.appendWithDoubledQuotes(b, v)
}

func (w *Writer) appendBase64Cell(b, data []byte) []byte {
	// The base64 digit with the value 62 is "+", the only one that can start a spreadsheet formula.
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
