package input

import (
	"bytes"
	"errors"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// csvSeparators are the separators that are recognized in a header.
const csvSeparators = ",;\t"

// A csvDialect says where the fields of a row begin, and therefore which quotes are text.
type csvDialect struct {
	separators string // one character, or all candidates while the separator is unknown
	trimsSpace bool   // space after a separator is not part of the field
}

// tolerantDialect returns a dialect for the rows up to the header. separator is 0 if it is unknown.
func tolerantDialect(separator rune) csvDialect {
	if separator == 0 {
		return csvDialect{separators: csvSeparators + "|", trimsSpace: true}
	}
	return csvDialect{separators: string(separator), trimsSpace: separator != '\t'}
}

func (d csvDialect) separator() rune {
	r, _ := utf8.DecodeRuneInString(d.separators)
	return r
}

func (d csvDialect) isSeparator(r rune) bool { return strings.ContainsRune(d.separators, r) }

var (
	errInvalidCSV = errors.New("is not valid CSV")

	errTextAfterQuote = errors.New("a field that begins with a quote must end with one, " +
		"and each quote within it must be doubled")
	errSpaceBeforeQuote = errors.New("a field has a space before its first quote; remove the space, " +
		"or put the whole field in quotes and double those within it")
)

// followQuotes reports whether a line ends within a quoted field, given whether it begins within one. A quote opens a
// field only as its first character, and is otherwise text, as in 27" screen.
func (d csvDialect) followQuotes(line []byte, isQuoted bool) (_ bool, err error) {
	for i := 0; err == nil; i++ {
		n := bytes.IndexByte(line[i:], '"')
		if n < 0 {
			break
		}

		switch i += n; {
		case !isQuoted:
			isQuoted, err = d.beginsFieldAfter(line[:i])
		case bytes.HasPrefix(line[i:], []byte(`""`)):
			i++
		case d.endsFieldBefore(line[i+1:]):
			isQuoted = false
		default:
			err = errTextAfterQuote
		}
	}
	return isQuoted, err
}

// beginsFieldAfter reports whether a quote that follows the given start of a line opens a field.
func (d csvDialect) beginsFieldAfter(before []byte) (bool, error) {
	trimmed := bytes.TrimRightFunc(before, func(r rune) bool { return unicode.IsSpace(r) && !d.isSeparator(r) })
	if last, _ := utf8.DecodeLastRune(trimmed); len(trimmed) > 0 && !d.isSeparator(last) {
		return false, nil
	}

	if len(trimmed) < len(before) && !d.trimsSpace {
		return false, errSpaceBeforeQuote // the quote may be meant either way
	}
	return true, nil
}

// endsFieldBefore reports whether the given rest of a line may follow the quote that closes a field.
func (d csvDialect) endsFieldBefore(rest []byte) bool {
	next, _ := utf8.DecodeRune(rest)
	return len(rest) == 0 || string(rest) == "\r" || d.isSeparator(next)
}

// separatorPattern returns a regular expression that matches any one of the separators.
func (d csvDialect) separatorPattern() string {
	var alternatives []string
	for _, separator := range d.separators {
		alternatives = append(alternatives, regexp.QuoteMeta(string(separator)))
	}
	return "(?:" + strings.Join(alternatives, "|") + ")"
}

// withoutQuotedText returns a row with nothing between the quotes of its quoted fields. It is slow.
func (d csvDialect) withoutQuotedText(row []byte) string {
	quotedField := regexp.MustCompile(`((?:^|` + d.separatorPattern() + `)[\s\pZ]*)"(?:[^"]|"")*"?`)
	return quotedField.ReplaceAllString(string(row), `$1""`)
}

// hasOnlyEmptyFields reports whether a row is empty with any of the separators. It is slow.
func (d csvDialect) hasOnlyEmptyFields(row []byte) bool {
	const space = `[\s\v\x85\pZ]` // as in unicode.IsSpace
	return regexp.MustCompile(`^(` + space + `|"` + space + `*"|` + d.separatorPattern() + `)*$`).Match(row)
}

// findSeparators returns those of [csvSeparators] that a row has outside of quotes.
func findSeparators(row []byte) (found []rune) {
	unquoted := tolerantDialect(0).withoutQuotedText(row)
	for _, candidate := range csvSeparators {
		if strings.ContainsRune(unquoted, candidate) {
			found = append(found, candidate)
		}
	}
	return found
}
