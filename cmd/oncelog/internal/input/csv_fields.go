package input

import (
	"bytes"
	"errors"
	"unicode"
	"unicode/utf8"
)

var (
	errInvalidCSV = errors.New("is not valid CSV")

	errTextAfterQuote = errors.New("a field that begins with a quote must end with one, " +
		"and each quote within it must be doubled")
	errSpaceBeforeQuote = errors.New("a field has a space before its first quote; remove the space, " +
		"or put the whole field in quotes and double those within it")
)

// A csvSplitter splits a row into fields, one line at a time. A quote opens a field only as its first character, and is
// otherwise text, as in 27" screen. encoding/csv allows that only if it also lets a broken field swallow the next rows.
type csvSplitter struct {
	fields   [][]byte // parts of the lines, or of unquoted
	unquoted []byte   // the text of the row's quoted fields

	isQuoted   bool // the latest line has ended within a quoted field
	fieldStart int  // where that field begins in unquoted
}

func (s *csvSplitter) beginRow() {
	s.fields, s.unquoted, s.isQuoted = s.fields[:0], s.unquoted[:0], false
}

// addLine adds the fields of a line, which must not change while they are in use. The row goes on if s.isQuoted is true
// afterwards.
func (s *csvSplitter) addLine(line []byte, d csvDialect) (err error) {
	// A program that writes CRLF to a text file on Windows ends each line with two CRs, and one is still here.
	line = trimCR(line)

	for hasMore := true; hasMore && err == nil; {
		if !s.isQuoted && len(line) > 0 && mayOpenQuote(line[0]) {
			if line, err = s.beginField(line, d); err != nil {
				return err
			}
		}

		if s.isQuoted {
			line, hasMore, err = s.addQuotedText(line, d)
			continue
		}

		var field []byte
		field, line, hasMore = d.cut(line)
		s.fields = append(s.fields, field)
	}
	return err
}

// mayOpenQuote reports whether a field's first byte is a quote, or may begin the space before one.
func mayOpenQuote(c byte) bool { return c <= '"' || c >= utf8.RuneSelf }

// beginField returns the rest of a line from the start of a field's text, and notes whether that field is quoted.
func (s *csvSplitter) beginField(rest []byte, d csvDialect) ([]byte, error) {
	text := rest
	if first, _ := utf8.DecodeRune(rest); unicode.IsSpace(first) {
		text = bytes.TrimLeftFunc(rest, func(r rune) bool { return unicode.IsSpace(r) && (d.trimsSpace || !d.isSeparator(r)) })
	}
	hasQuote := len(text) > 0 && text[0] == '"'

	switch {
	case hasQuote && len(text) < len(rest) && !d.trimsSpace:
		return nil, errSpaceBeforeQuote // the quote may be meant either way
	case hasQuote:
		s.isQuoted, s.fieldStart = true, len(s.unquoted)
		return text[1:], nil
	case d.trimsSpace:
		return text, nil
	}
	return rest, nil
}

// addQuotedText reads up to the end of a quoted field or of the line. hasMore tells whether a separator follows.
func (s *csvSplitter) addQuotedText(line []byte, d csvDialect) (rest []byte, hasMore bool, _ error) {
	for {
		end := bytes.IndexByte(line, '"')
		if end < 0 {
			s.unquoted = append(append(s.unquoted, line...), '\n')
			return nil, false, nil
		}

		s.unquoted, line = append(s.unquoted, line[:end]...), line[end+1:]
		if isDoubled := len(line) > 0 && line[0] == '"'; !isDoubled {
			break
		}
		s.unquoted, line = append(s.unquoted, '"'), line[1:]
	}

	s.fields, s.isQuoted = append(s.fields, s.unquoted[s.fieldStart:]), false

	afterQuote, rest, hasMore := d.cut(line)
	if len(afterQuote) > 0 {
		return nil, false, errTextAfterQuote
	}
	return rest, hasMore, nil
}

// fieldsAsStrings copies fields, so that they stay valid after the next row.
func fieldsAsStrings(fields [][]byte) []string {
	texts := make([]string, len(fields))
	for i, field := range fields {
		texts[i] = string(field)
	}
	return texts
}
