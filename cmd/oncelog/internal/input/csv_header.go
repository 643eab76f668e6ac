package input

import (
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// csvSeparators are the separators that are recognized in a header.
const csvSeparators = ",;\t"

// separatorLine matches the line above the header with which a file tells Excel its separator.
var separatorLine = regexp.MustCompile(`^"?sep=([,;\t|])"?\n$`)

// readHeader reads the first row that is not empty, and takes the separator and the columns from it.
func (c *csvReader) readHeader() error {
	separator := c.opts.CSVSeparator
	for {
		if err := c.lines.readWholeRow(); err != nil {
			return err
		}
		c.headerLine = c.lines.firstLine

		if declared := separatorLine.FindSubmatch(c.lines.row); declared != nil {
			if separator == 0 {
				separator = rune(declared[1][0])
			}
			continue
		}

		if err := c.chooseSeparator(separator); err != nil {
			return err
		}
		names, err := c.parseRow()
		if err != nil {
			return err
		}
		if !isEmptyRow(names) {
			return c.setColumns(names)
		}
	}
}

// chooseSeparator uses the given separator, or if that is 0, the one that the header has.
func (c *csvReader) chooseSeparator(given rune) error {
	found := findSeparators(c.lines.row, csvSeparators)
	c.hasSeparator = given != 0 || len(found) > 0

	switch {
	case given != 0:
		c.parser.Comma = given
	case len(found) > 1:
		return fmt.Errorf("the header in line %d has both %q and %q, so choose its separator with --csv-separator%s",
			c.headerLine, found[0], found[1], c.titleHint())
	case len(found) == 1:
		c.parser.Comma = found[0]
	case len(findSeparators(c.lines.row, "|")) > 0:
		return fmt.Errorf("the header in line %d has no comma, semicolon or tab; "+
			"if | separates its columns, pass --csv-separator '|'%s", c.headerLine, c.titleHint())
	}

	// If a space follows each separator of the header, as in "id, name", it is part of the separator.
	header, separator := withoutQuotedText(c.lines.row), string(c.parser.Comma)
	count := strings.Count(header, separator)
	c.parser.TrimLeadingSpace = separator != "\t" && count > 0 && strings.Count(header, separator+" ") == count
	return nil
}

// findSeparators returns those of the candidates that a row has outside of quotes.
func findSeparators(row []byte, candidates string) (found []rune) {
	unquoted := withoutQuotedText(row)
	for _, candidate := range candidates {
		if strings.ContainsRune(unquoted, candidate) {
			found = append(found, candidate)
		}
	}
	return found
}

// withoutQuotedText returns a row with nothing between its quotes.
func withoutQuotedText(row []byte) string {
	parts := strings.Split(string(row), `"`)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = ""
	}
	return strings.Join(parts, `"`)
}

// setColumns takes the names of the columns from the fields of the header.
func (c *csvReader) setColumns(names []string) error {
	indexByName := map[string]int{}
	for i, name := range names {
		name = strings.TrimSpace(name)
		if strings.Contains(name, "\r") {
			return errLinesEndWithCR
		}
		if first, isRepeated := indexByName[name]; isRepeated && name != "" {
			return fmt.Errorf("the header in line %d repeats the name %.100q, in columns %d and %d; rename one of them",
				c.headerLine, name, first+1, i+1)
		}

		indexByName[name] = i
		quoted, _ := jsontext.AppendQuote(nil, name) // fails only for invalid UTF-8, which csvLines refuses
		c.columns, c.prefixes = append(c.columns, name), append(c.prefixes, append(quoted, ':'))
	}

	if err := c.requireColumn("--key-from", c.opts.RecordKeyAt); err != nil {
		return err
	}
	for _, pointer := range c.opts.KeyPartsAt {
		if err := c.requireColumn("--idempotency-key-from", &pointer); err != nil {
			return err
		}
	}
	return c.requireColumn("--idempotency-key-from", c.opts.IdempotencyKeyAt)
}

// requireColumn fails if a flag's JSON pointer names a field that no row will have.
func (c *csvReader) requireColumn(flag string, pointer *string) error {
	if pointer == nil || !strings.HasPrefix(*pointer, "/") {
		return nil
	}

	var pointers []string
	for _, name := range c.columns {
		if name != "" {
			pointers = append(pointers, string(jsontext.Pointer("").AppendToken(name)))
		}
	}
	if slices.Contains(pointers, *pointer) {
		return nil
	}
	return fmt.Errorf("the header in line %d has no column for %s %s, but has %.500s%s",
		c.headerLine, flag, *pointer, strings.Join(pointers, ", "), c.titleHint())
}
