package codec

import (
	"bytes"
	"encoding/base64"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/place"
)

// This file has what [EscapeSpreadsheet] adds to a CSV file. In much of Europe, spreadsheets split lines at semicolons,
// and some split at tabs. The quotes of our cells then stand in the middle of their cells and protect nothing, so a
// cell can begin after any semicolon, tab or line break in a record.

const (
	byteOrderMark  = "\ufeff" // without it, Excel does not read the file as UTF-8
	cellSeparators = ";\t\r\n"
	formulaSigns   = "=+-@＝＋－＠"
)

// Excel holds 32,767 characters in a cell, and puts the rest into new rows without regard to quotes, so that a formula
// could begin at any character. A whole row must fit, because it is one cell where lines are split at semicolons.
const (
	minCellChars     = 1000                   // characters that each later cell of a row has at least
	firstCellChars   = 32000 - 3*minCellChars // for the record key; what a cell leaves goes to the next one
	truncationMarker = "… (cut off)"
)

// cellBudget is how much a cell for spreadsheets may still take.
type cellBudget struct {
	remaining int // in the units of UTF-16, as Excel counts
	truncated bool
}

// appendUpToCellLimit appends as much of a text as the cell has room for, like appendDoubled.
func (w *Writer) appendUpToCellLimit(b, text []byte) []byte {
	n := 0
	for n < len(text) && !w.cell.truncated {
		r, size := utf8.DecodeRune(text[n:])
		units := 1
		if r == '"' || utf16.RuneLen(r) == 2 {
			units = 2
		}
		if w.cell.truncated = units > w.cell.remaining; !w.cell.truncated {
			n, w.cell.remaining = n+size, w.cell.remaining-units
		}
	}
	return w.appendWithDoubledQuotes(b, text[:n])
}

// truncateForBase64Cell returns as much of data as the cell has room for in base64.
func (w *Writer) truncateForBase64Cell(data []byte) []byte {
	if most := w.cell.remaining / 4 * 3; len(data) > most {
		data, w.cell.truncated = data[:most], true
	}
	w.cell.remaining -= base64.StdEncoding.EncodedLen(len(data))
	return data
}

// endCell appends the closing quote of a cell, after a mark if the cell had no room for all of its text.
func (w *Writer) endCell(b []byte) []byte {
	if w.cell.truncated {
		b = append(b, truncationMarker...)
	}
	w.cell = cellBudget{remaining: w.cell.remaining + minCellChars}
	return append(b, '"')
}

// appendWithFormulasEscaped appends a text like appendFitting, with an apostrophe after each separator that a formula follows.
func (w *Writer) appendWithFormulasEscaped(b, text []byte) []byte {
	for {
		n := bytes.IndexAny(text, cellSeparators) + 1
		if n == 0 {
			return w.appendUpToCellLimit(b, text)
		}
		b, text = w.appendUpToCellLimit(b, text[:n]), text[n:]
		padding, formula := startsWithFormula(text)
		text = text[len(padding):]
		if !formula {
			b = w.appendUpToCellLimit(b, padding)
			continue
		}
		for part := range bytes.SplitAfterSeq(padding, []byte("\t")) { // a cell can also begin after each of these tabs
			b = w.appendUpToCellLimit(w.appendUpToCellLimit(b, []byte("'")), part)
		}
	}
}

// startsWithFormula returns the quotes and blanks with which a text begins, and reports whether the sign of a formula follows
// them. A spreadsheet may drop them, and so would run `"=4+4`.
func startsWithFormula(text []byte) (padding []byte, formula bool) {
	rest := bytes.TrimLeftFunc(text, func(r rune) bool { return r == '"' || unicode.IsSpace(r) && r != '\r' && r != '\n' })
	sign, _ := utf8.DecodeRune(rest)
	return text[:len(text)-len(rest)], strings.ContainsRune(formulaSigns, sign)
}

// appendJSONWithoutCellSeparators appends valid JSON like appendFitting, but without any separator: it leaves out the whitespace between
// tokens, and escapes semicolons, which can only be in strings. The value stays the same.
func (w *Writer) appendJSONWithoutCellSeparators(b, v []byte) []byte {
	for v = place.TrimBOM(v); len(v) > 0; {
		n := indexWhitespaceOutsideStrings(v)
		for tokens, more := v[:n], true; more; {
			var before []byte
			before, tokens, more = bytes.Cut(tokens, []byte(";"))
			if b = w.appendUpToCellLimit(b, before); more {
				b = w.appendUpToCellLimit(b, []byte(`\u003b`))
			}
		}
		v = bytes.TrimLeft(v[n:], " \t\r\n")
	}
	return b
}
