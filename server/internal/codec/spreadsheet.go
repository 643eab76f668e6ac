package codec

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oncelog/oncelog/server/internal/place"
)

// This file has what [EscapeSpreadsheet] adds to a CSV file. In much of Europe, spreadsheets split lines at semicolons,
// and some split at tabs. The quotes of our cells then stand in the middle of their cells and protect nothing, so a
// cell can begin after any semicolon, tab or line break in a record.

const (
	byteOrderMark = "\ufeff" // without it, Excel does not read the file as UTF-8
	separators    = ";\t\r\n"
	formulaSigns  = "=+-@＝＋－＠"
)

// appendGuarded appends a text like appendDoubled, with an apostrophe after each separator that a formula follows.
func (w *Writer) appendGuarded(b, text []byte) []byte {
	for {
		n := bytes.IndexAny(text, separators) + 1
		if n == 0 {
			return w.appendDoubled(b, text)
		}
		b, text = w.appendDoubled(b, text[:n]), text[n:]
		padding, formula := formulaAt(text)
		text = text[len(padding):]
		if !formula {
			b = w.appendDoubled(b, padding)
			continue
		}
		for part := range bytes.SplitAfterSeq(padding, []byte("\t")) { // a cell can also begin after each of these tabs
			b = w.appendDoubled(append(w.spill(b), '\''), part)
		}
	}
}

// formulaAt returns the quotes and blanks with which a text begins, and reports whether the sign of a formula follows
// them. A spreadsheet may drop them, and so would run `"=4+4`.
func formulaAt(text []byte) (padding []byte, formula bool) {
	rest := bytes.TrimLeftFunc(text, func(r rune) bool { return r == '"' || unicode.IsSpace(r) && r != '\r' && r != '\n' })
	sign, _ := utf8.DecodeRune(rest)
	return text[:len(text)-len(rest)], strings.ContainsRune(formulaSigns, sign)
}

// appendOneLine appends valid JSON like appendDoubled, but without any separator: it leaves out the whitespace between
// tokens, and escapes semicolons, which can only be in strings. The value stays the same.
func (w *Writer) appendOneLine(b, v []byte) []byte {
	for v = place.TrimBOM(v); len(v) > 0; {
		n := untilWhitespace(v)
		for tokens, more := v[:n], true; more; {
			var before []byte
			before, tokens, more = bytes.Cut(tokens, []byte(";"))
			if b = w.appendDoubled(w.spill(b), before); more {
				b = append(b, `\u003b`...)
			}
		}
		v = bytes.TrimLeft(v[n:], " \t\r\n")
	}
	return b
}
