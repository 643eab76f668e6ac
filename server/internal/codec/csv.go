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

// Escape is the parameter escape of an export as CSV. It says how spreadsheets are kept from running a text as a formula.
type Escape string

// The values of the parameter.
const (
	EscapeStarts      Escape = ""            // an apostrophe before a cell that begins like a formula
	EscapeNone        Escape = "none"        // not at all
	EscapeSpreadsheet Escape = "spreadsheet" // also inside cells; see spreadsheet.go
)

// BeginExport writes what comes before the records of an export. Once stop returns an error, the writer sends no more
// records, not even the rest of a large one, so that a slow client soon gets the line of [Writer.BreakOff].
func (w *Writer) BeginExport(escape Escape, stop func() error) {
	w.stop = stop
	if w.escape = escape; escape == EscapeSpreadsheet {
		w.buf = append(w.buf, byteOrderMark...)
	}
	if w.media == MediaCSV {
		w.buf = append(w.buf, csvHeader...)
	}
}

// BreakOff ends an export that has failed with a line that no parser accepts: it has an open quote, and a byte that is
// not UTF-8. A broken connection is not enough, because `curl | psql` would commit the rows up to there, and a proxy
// may end the answer as if it were complete.
func (w *Writer) BreakOff(cause store.Code) {
	if w.stopErr != nil {
		w.buf, w.stopErr = w.buf[:0], nil
	}
	switch {
	case w.inRecord && w.media == MediaCSV: // pieces end only inside quotes
		w.buf = append(w.buf, "\"\r\n"...)
	case w.inRecord:
		w.buf = append(w.buf, '\n')
	}
	if w.media != MediaCSV {
		w.buf = append(w.buf, `{"error":`...)
	}
	w.buf = append(w.buf, `"the export is incomplete: `+string(cause)+" \xff"...)
}

// writeCSVRow appends the record as a row of a CSV file. What the record does not have is an empty cell without quotes,
// which Postgres takes for NULL.
func (w *Writer) writeCSVRow(offset int64, appended time.Time) {
	r := &w.rec
	w.cell = cellBudget{remaining: firstCellChars}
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
	if b = append(b, ','); r.ValueForm == batch.FormRaw && r.ContentType != "" {
		b = w.appendTextCell(b, []byte(strings.ReplaceAll(r.ContentType, "\x00", "\ufffd")))
	}
	w.buf = append(w.appendHeadersCell(append(b, ',')), '\r', '\n')
}

// hasNUL reports whether a text has the one character that Postgres cannot store.
func hasNUL(text []byte) bool { return bytes.IndexByte(text, 0) >= 0 }

// formulaStartChars are the characters with which a formula can begin, and the one that escapes them.
const formulaStartChars = "=+-@\t\r\n'"

func (w *Writer) appendTextCell(b, text []byte) []byte {
	if b = append(b, '"'); w.needsFormulaEscape(text) {
		b = append(b, '\'')
	}
	if w.escape == EscapeSpreadsheet {
		return w.endCell(w.appendWithFormulasEscaped(b, text))
	}
	return append(w.appendWithDoubledQuotes(b, text), '"')
}

// needsFormulaEscape reports whether the cell of a text must begin with an apostrophe.
func (w *Writer) needsFormulaEscape(text []byte) bool {
	if w.escape == EscapeSpreadsheet {
		if _, formula := startsWithFormula(text); formula {
			return true
		}
	}
	return w.escape != EscapeNone && len(text) > 0 && strings.IndexByte(formulaStartChars, text[0]) >= 0
}

// appendJSONInCell appends valid JSON to a cell that has its opening quote.
func (w *Writer) appendJSONInCell(b, v []byte) []byte {
	if w.escape == EscapeSpreadsheet {
		return w.appendJSONWithoutCellSeparators(b, v)
	}
	return w.appendWithDoubledQuotes(b, v)
}

func (w *Writer) appendBase64Cell(b, data []byte) []byte {
	const plus = 62 // the digit + of base64, its only one that begins a formula
	if b = append(b, '"'); w.escape != EscapeNone && len(data) > 0 && data[0]>>2 == plus {
		b = append(b, '\'')
	}
	if w.escape == EscapeSpreadsheet {
		data = w.truncateForBase64Cell(data)
	}
	return w.endCell(w.appendBase64InChunks(b, data))
}

// appendHeadersCell appends the headers as the JSON array that a read has.
func (w *Writer) appendHeadersCell(b []byte) []byte {
	b = append(b, `"[`...)
	for i, h := range w.rec.Headers {
		if i > 0 && !w.cell.truncated {
			b = append(b, ',')
		}
		// AppendQuote fails only for invalid UTF-8, which appends refuse.
		w.header, _ = jsontext.AppendQuote(append(w.header[:0], `{"name":`...), h.Name)
		w.header, _ = jsontext.AppendQuote(append(w.header, `,"value":`...), h.Value)
		w.header = append(w.header, '}')
		b = w.appendJSONInCell(b, w.header)
	}
	return w.endCell(append(b, ']'))
}

// appendWithDoubledQuotes appends a text to b, the buffer of w, with each quotation mark doubled. It sends a long text in pieces.
func (w *Writer) appendWithDoubledQuotes(b, text []byte) []byte {
	for chunk := range slices.Chunk(text, FlushAt/2) {
		b = slices.Grow(w.flushIfFull(b), 2*len(chunk))
		out, n := b[len(b):cap(b)], 0
		for _, c := range chunk { // JSON has too many quotation marks for a search to pay, so it writes one after every byte
			out[n], out[n+1] = c, '"'
			if n++; c == '"' {
				n++
			}
		}
		b = b[:len(b)+n]
	}
	return b
}
