package input

import (
	"bytes"
	"regexp"
	"strings"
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

// cut slices text around its first separator.
func (d csvDialect) cut(text []byte) (before, after []byte, found bool) {
	var at int
	size := 1
	if len(d.separators) == 1 {
		at = bytes.IndexByte(text, d.separators[0])
	} else if at = bytes.IndexAny(text, d.separators); at >= 0 {
		_, size = utf8.DecodeRune(text[at:])
	}

	if at < 0 {
		return text, nil, false
	}
	return text[:at], text[at+size:], true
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
