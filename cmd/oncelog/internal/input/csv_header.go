package input

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// findHeader reads the input up to its first row of data, and determines the dialect and the columns.
func (c *csvReader) findHeader() error {
	separator := c.skipPreamble()
	if c.opts.CSVColumns == nil {
		c.skipTitle(separator)
	}

	err := c.chooseDialect(separator)
	if err == nil {
		err = c.readColumns()
	}
	if err != nil && carriageReturnInRow.Match(c.lines.row) {
		return errLinesEndWithCR // the rows up to the first line break within a cell were read as one
	}
	if err != nil {
		return err
	}

	c.lines.isKeeping = false
	return c.requireKeyColumns()
}

// requireKeyColumns fails if a record key or an idempotency key is to come from a column that does not exist.
func (c *csvReader) requireKeyColumns() error {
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

var (
	// separatorLine matches the line above the header with which a file tells Excel its separator.
	separatorLine = regexp.MustCompile(`^"?sep=([,;\t|])"?\n$`)
	// typeLine matches the line above the header in which PowerShell names the .NET type of the rows.
	typeLine = regexp.MustCompile(`^#TYPE [^\s,;"]+(\[.*\])?[,;\t]*\r?\n$`)
	// carriageReturnInRow matches a CR that is followed by what may be another row.
	carriageReturnInRow = regexp.MustCompile(`\r[^\r\n]`)
)

// isPreamble reports whether a row is a line for Excel or PowerShell. It is fast for all other rows.
func isPreamble(row []byte) bool {
	return row[0] == '#' && typeLine.Match(row) || len(row) <= len(`"sep=;"`+"\n") && separatorLine.Match(row)
}

// skipPreamble moves past empty rows, and lines for Excel or PowerShell. It returns the separator that the options or
// such a line give, or 0.
func (c *csvReader) skipPreamble() (separator rune) {
	separator = c.opts.CSVSeparator
	for {
		dialect := tolerantDialect(separator)
		err := c.lines.readRow(dialect)
		row := c.lines.row
		if err != nil || !isPreamble(row) && !dialect.hasOnlyEmptyFields(row) {
			c.lines.unreadRow()
			return separator // an error occurs again when the row is next read
		}

		c.hasPreamble = c.hasPreamble || isPreamble(row)
		if declared := separatorLine.FindSubmatch(row); declared != nil && separator == 0 {
			separator = rune(declared[1][0])
		}
	}
}

// chooseDialect looks at the next row without consuming it. It uses the given separator, or if that is 0, the one that
// the row has.
func (c *csvReader) chooseDialect(separator rune) (err error) {
	tolerant := tolerantDialect(separator)
	_ = c.lines.readRow(tolerant) // an error occurs again when the row is next read
	c.lines.unreadRow()
	c.headerLine = c.lines.firstLine
	row := tolerant.withoutQuotedText(c.lines.row)

	c.hasSeparator = separator != 0 || strings.ContainsAny(row, csvSeparators) && len(c.opts.CSVColumns) != 1
	if separator == 0 {
		if separator, err = c.detectSeparator(row); err != nil {
			return err
		}
	}

	// If a space follows each separator of the header, as in "id, name", it is part of the separator.
	count := strings.Count(row, string(separator))
	trimsSpace := separator != '\t' && count > 0 && strings.Count(row, string(separator)+" ") == count
	c.dialect = csvDialect{separators: string(separator), trimsSpace: trimsSpace}
	return nil
}

// detectSeparator returns the separator of the first row, which is given without its quoted text.
func (c *csvReader) detectSeparator(row string) (rune, error) {
	found := findSeparators(c.lines.row)
	fitting := slices.DeleteFunc(slices.Clone(found), func(separator rune) bool { // too few for the given columns
		return strings.Count(row, string(separator))+1 < len(c.opts.CSVColumns)
	})

	subject := c.describeHeader()
	if c.opts.CSVColumns != nil {
		subject = Position{Line: c.headerLine}.String()
	}

	switch {
	case len(fitting) == 1:
		return fitting[0], nil
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0 && strings.Contains(row, "|"):
		return 0, fmt.Errorf("%s has no comma, semicolon or tab; "+
			"if | separates its columns, pass --csv-separator '|'%s", subject, c.titleHint())
	case len(found) == 0:
		return ',', nil
	}

	// A row of data often has a decimal comma, so the missing header is the more likely cause.
	first := c.lines.row[:bytes.IndexAny(c.lines.row, csvSeparators)]
	if err := c.checkFirstName(strings.Trim(string(first), ` "`)); err != nil {
		return 0, err
	}
	return 0, fmt.Errorf("%s has both %q and %q, so choose its separator with --csv-separator%s",
		subject, found[0], found[1], c.titleHint())
}

// readColumns takes the names of the columns from the options, or else from the next row.
func (c *csvReader) readColumns() error {
	names, err := c.lines.readFields(c.dialect)
	if err != nil {
		return err
	}

	if c.opts.CSVColumns != nil {
		c.lines.unreadRow()
		if len(names) > len(c.opts.CSVColumns) && carriageReturnInRow.Match(c.lines.row) {
			return errLinesEndWithCR
		}
		c.columns, err = newCSVColumns(c.opts.CSVColumns)
		return err
	}

	if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.TrimSpace(name), "\r") }) {
		return errLinesEndWithCR
	}
	if err := c.checkFirstName(strings.TrimSpace(names[0])); err != nil {
		return err
	}
	if c.columns, err = newCSVColumns(names); err != nil {
		return fmt.Errorf("%s %w; rename one of them", c.describeHeader(), err)
	}

	c.warnOfValueInHeader()
	return nil
}

// requireColumn fails if a flag's JSON pointer names a field that no row will have.
func (c *csvReader) requireColumn(flag string, pointer *string) error {
	if pointer == nil || !strings.HasPrefix(*pointer, "/") {
		return nil
	}

	var pointers []string
	for _, name := range c.columns.fieldNames {
		if name != "" {
			pointers = append(pointers, string(jsontext.Pointer("").AppendToken(name)))
		}
	}
	if slices.Contains(pointers, *pointer) {
		return nil
	}
	return fmt.Errorf("%s has no column for %s %s, but has %.500s%s",
		c.describeHeader(), flag, *pointer, strings.Join(pointers, ", "), c.titleHint())
}

// describeHeader says where the names of the columns come from.
func (c *csvReader) describeHeader() string {
	if c.opts.CSVColumns != nil {
		return "--csv-columns"
	}
	return fmt.Sprintf("the header in line %d", c.headerLine)
}

func (c *csvReader) titleHint() string {
	if c.opts.CSVColumns != nil || c.hasTitle {
		return ""
	}
	return fmt.Sprintf("; if line %d is a title, delete everything above the header", c.headerLine)
}
