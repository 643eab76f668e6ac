package codec

import (
	"bytes"
	"encoding/base64"
	"math"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/place"
)

// This file finds the spreadsheet formulas in a CSV export's cells, and implements [EscapeSpreadsheet].
// In much of Europe, spreadsheets split lines at semicolons instead of commas, and some split at tabs. Our CSV
// quotes then fall in the middle of a cell and have no effect, so a new cell, and thus a formula, can start
// after any semicolon, tab or line break in a record.

const (
	byteOrderMark  = "\ufeff" // Excel needs a byte order mark to read the file as UTF-8.
	cellSeparators = ";\t\r\n"
	formulaSigns   = "=+-@＝＋－＠"
)

// These constants keep each CSV row within Excel's limit of 32,767 characters per cell. Excel spills longer
// text into new rows and ignores its quoting, which would allow formula injection. The whole row must fit,
// because a spreadsheet that splits at semicolons instead of commas reads the row as one cell.
const (
	// minCellChars is the length below which a CSV cell is never truncated, even if earlier cells have nearly
	// filled the row.
	minCellChars = 1000
	// firstCellChars is the maximum length of a CSV row's first text cell, normally the record key. Excel may
	// read a whole row as one cell, which holds just over 32,000 characters. Of those, minCellChars each are
	// reserved for the value, the content type and the headers.
	firstCellChars   = 32000 - 3*minCellChars
	truncationMarker = "… (cut off)"

	// unlimitedCellChars is the budget of exports that truncate nothing. It leaves room for endCell to add to it.
	unlimitedCellChars = math.MaxInt / 2
)

// A cellLengthBudget tracks how many more characters fit into the current CSV cell before it must be truncated for
// Excel.
type cellLengthBudget struct {
	remaining int // in UTF-16 code units, which is how Excel measures a cell's length
	truncated bool
}

// appendUpToCellLimit appends as much of text as fits into the current CSV cell, and doubles its quotation
// marks.
func (w *Writer) appendUpToCellLimit(b, text []byte) []byte {
	n := 0
	for n < len(text) && !w.cell.truncated {
		r, size := utf8.DecodeRune(text[n:])
		units := 1
		if r == '"' || utf16.RuneLen(r) == 2 {
			units = 2
		}
		w.cell.truncated = units > w.cell.remaining
		if !w.cell.truncated {
			n += size
			w.cell.remaining -= units
		}
	}
	return w.appendWithDoubledQuotes(b, text[:n])
}

// truncateToFitBase64Cell returns the prefix of data whose base64 encoding fits into the current CSV cell, and
// deducts the encoded length from the cell's budget.
func (w *Writer) truncateToFitBase64Cell(data []byte) []byte {
	if most := w.cell.remaining / 4 * 3; len(data) > most {
		data = data[:most]
		w.cell.truncated = true
	}
	w.cell.remaining -= base64.StdEncoding.EncodedLen(len(data))
	return data
}

// endCell appends the closing quote of a CSV cell, preceded by truncationMarker if the cell was truncated. It
// also sets the character budget of the next cell.
func (w *Writer) endCell(b []byte) []byte {
	if w.cell.truncated {
		b = append(b, truncationMarker...)
	}
	w.cell = cellLengthBudget{remaining: w.cell.remaining + minCellChars}
	return append(b, '"')
}

// appendCellWithApostrophes appends a CSV cell with an apostrophe before each formula, which keeps a spreadsheet from
// evaluating it. Text that begins with an apostrophe gets another, because the spreadsheet may hide the first.
func (w *Writer) appendCellWithApostrophes(b, text []byte) []byte {
	b = append(b, '"')
	if isUnsafeCellStart(text) || bytes.HasPrefix(text, []byte("'")) {
		b = append(b, '\'')
	}
	return w.endCell(w.appendWithFormulasEscaped(b, text))
}

// appendWithFormulasEscaped appends as much of text as fits into the current CSV cell. Where a formula follows
// a semicolon, tab or line break, it inserts an apostrophe so that a spreadsheet does not evaluate the formula.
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

		// A leading apostrophe stops a spreadsheet from evaluating a formula. Any tab may start a new cell, so
		// repeat the apostrophe after each tab.
		for part := range bytes.SplitAfterSeq(padding, []byte("\t")) {
			b = w.appendUpToCellLimit(w.appendUpToCellLimit(b, []byte("'")), part)
		}
	}
}

// hasFormula reports whether a spreadsheet could evaluate any part of a CSV cell with this text.
func hasFormula(text []byte) bool { return isUnsafeCellStart(text) || hasFormulaAfterSeparator(text) }

// isUnsafeCellStart reports whether text begins with a formula, or with a tab or line break. Some spreadsheets drop
// those, and evaluate what follows.
func isUnsafeCellStart(text []byte) bool {
	_, formula := startsWithFormula(text)
	return formula || len(text) > 0 && strings.IndexByte("\t\r\n", text[0]) >= 0
}

// hasFormulaAfterSeparator reports whether a formula follows one of the cellSeparators. An export calls it for every
// record, and four searches for one byte are much faster than one search for any of four.
func hasFormulaAfterSeparator(text []byte) bool {
	for _, separator := range []byte(cellSeparators) {
		rest := text
		for at := bytes.IndexByte(rest, separator); at >= 0; at = bytes.IndexByte(rest, separator) {
			padding, formula := startsWithFormula(rest[at+1:])
			if formula {
				return true
			}
			rest = rest[at+1+len(padding):] // or a long run of tabs would take quadratic time
		}
	}
	return false
}

// startsWithFormula reports whether text starts with a formula character such as "=", ignoring leading quotes
// and spaces, which it returns as padding. A spreadsheet may strip that padding, and so would evaluate `"=4+4`.
func startsWithFormula(text []byte) (padding []byte, formula bool) {
	rest := bytes.TrimLeftFunc(text, func(r rune) bool {
		return r == '"' || unicode.IsSpace(r) && r != '\r' && r != '\n'
	})
	sign, _ := utf8.DecodeRune(rest)
	return text[:len(text)-len(rest)], strings.ContainsRune(formulaSigns, sign)
}

// appendSpreadsheetSafeJSON appends as much of the valid JSON v as fits into the current CSV cell,
// without the semicolons, tabs and line breaks at which a spreadsheet might split it. It drops the whitespace
// between tokens and escapes semicolons, which can occur only in strings. Neither changes the JSON's meaning.
func (w *Writer) appendSpreadsheetSafeJSON(b, v []byte) []byte {
	for v = place.TrimBOM(v); len(v) > 0; {
		n := indexWhitespaceOutsideStrings(v)
		for tokens, more := v[:n], true; more; {
			var before []byte
			before, tokens, more = bytes.Cut(tokens, []byte(";"))
			b = w.appendUpToCellLimit(b, before)
			if more {
				b = w.appendUpToCellLimit(b, []byte(`\u003b`))
			}
		}
		v = bytes.TrimLeft(v[n:], " \t\r\n")
	}
	return b
}
