package input

import (
	"encoding/csv"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A csvReader turns each row of a CSV file into a JSON object of strings, whose fields the header names. csv_header.go
// reads the header, and csv_lines.go supplies the text.
type csvReader struct {
	opts   *Options
	lines  *csvLines
	parser *csv.Reader

	columns    []string // nil until the header is read; a column without a name has ""
	prefixes   [][]byte // for each column, its name in quotes and a colon
	headerLine int
	// hasSeparator is false if the header has a single column, and nothing says which separator the file uses.
	hasSeparator bool

	ahead []csvRow // the first rows, which were read before any was returned
	err   error    // returned once those are used up
}

// A csvRow is a row as JSON, with the number of the line on which it begins.
type csvRow struct {
	object []byte
	line   int
}

// errRowShape is the cause of all errors about a row that does not fit the header.
var errRowShape = errors.New("each row must have the header's columns")

// rowsBelowTitle is how many rows may come between a title and the real header.
const rowsBelowTitle = 20

func newCSVReader(lines *csvLines, o *Options) *csvReader {
	parser := csv.NewReader(lines)
	parser.FieldsPerRecord = -1 // checkShape counts them, after empty rows are skipped
	parser.ReuseRecord = true
	return &csvReader{opts: o, lines: lines, parser: parser}
}

// next returns the next row that is not empty, or io.EOF.
func (c *csvReader) next() (csvRow, error) {
	if c.columns == nil && c.err == nil {
		if c.err = c.readHeader(); c.err == nil {
			c.readAhead()
		}
	}

	switch {
	case len(c.ahead) > 0:
		row := c.ahead[0]
		c.ahead = c.ahead[1:]
		return row, nil
	case c.err != nil:
		return csvRow{}, c.err
	}
	return c.readRow()
}

// readAhead checks the first rows, as far as they have arrived. A title that was taken for the header shows only at
// the real header, and the lines between the two must not become records.
func (c *csvReader) readAhead() {
	for len(c.ahead) == 0 || len(c.ahead) < rowsBelowTitle && c.lines.hasMore() {
		row, err := c.readRow()
		if errors.Is(err, errRowShape) {
			c.ahead, err = nil, fmt.Errorf("%w%s", err, c.titleHint())
		}
		if err != nil {
			c.err = err
			return
		}
		c.ahead = append(c.ahead, row)
	}
}

func (c *csvReader) titleHint() string {
	return fmt.Sprintf("; if line %d is a title, delete everything above the header", c.headerLine)
}

// readRow returns the next row that has data.
func (c *csvReader) readRow() (csvRow, error) {
	for {
		if err := c.lines.beginRow(); err != nil {
			return csvRow{}, err
		}
		fields, err := c.parseRow()
		if err != nil {
			return csvRow{}, err
		}

		if !c.isSkipped(fields) {
			if err := c.checkShape(fields); err != nil {
				return csvRow{}, err
			}
			return csvRow{c.toJSON(fields), c.lines.firstLine}, nil
		}
	}
}

// parseRow returns the fields of the row that c.lines has begun.
func (c *csvReader) parseRow() ([]string, error) {
	fields, err := c.parser.Read()
	switch {
	case !errors.Is(err, csv.ErrQuote) && !errors.Is(err, csv.ErrBareQuote):
		return fields, err
	case errors.Is(err, csv.ErrQuote) && c.lines.hasEnded:
		return nil, fmt.Errorf("line %d opens a quote that is never closed", c.lines.firstLine)
	}

	hint := ""
	if len(c.ahead) == 0 && c.columns != nil {
		hint = c.titleHint()
	}
	return nil, fmt.Errorf("line %d is not valid CSV with the separator %q: %w; a field that contains a quote must be "+
		"in quotes, with that quote doubled%s", c.lines.firstLine, c.parser.Comma, errors.Unwrap(err), hint)
}

// isSkipped reports whether a row is empty, or is the header of another file that was joined to this one.
func (c *csvReader) isSkipped(fields []string) bool {
	isName := func(field, column string) bool { return strings.TrimSpace(field) == column }
	if len(fields) == 1 || !slices.EqualFunc(fields, c.columns, isName) {
		return isEmptyRow(fields)
	}

	if c.opts.Warn != nil {
		c.opts.Warn(fmt.Sprintf("line %d repeats the header, and is skipped", c.lines.firstLine))
	}
	return true
}

func isEmptyRow(fields []string) bool {
	return !slices.ContainsFunc(fields, func(field string) bool { return strings.TrimSpace(field) != "" })
}

// checkShape fails with [errRowShape] if a row does not fit the header. Spreadsheets add empty columns, so a column
// needs no name as long as it has no values.
func (c *csvReader) checkShape(fields []string) error {
	line := c.lines.firstLine
	if !c.hasSeparator {
		if found := findSeparators(c.lines.row, csvSeparators); len(found) > 0 {
			return fmt.Errorf("line %d has %q, but the header in line %d has one column; %w; "+
				"if that is part of a value, give another --csv-separator", line, found[0], c.headerLine, errRowShape)
		}
	}

	if len(fields) != len(c.columns) {
		return fmt.Errorf("line %d has %s, but the header in line %d has %d; %w",
			line, countFields(len(fields)), c.headerLine, len(c.columns), errRowShape)
	}
	for i, name := range c.columns {
		if name == "" && strings.TrimSpace(fields[i]) != "" {
			return fmt.Errorf("line %d has a value in column %d, which has no name in the header in line %d; %w",
				line, i+1, c.headerLine, errRowShape)
		}
	}
	return nil
}

func countFields(n int) string {
	if n == 1 {
		return "1 field"
	}
	return fmt.Sprintf("%d fields", n)
}

// toJSON encodes a row that fits the header. --name and each:digest compare these bytes with those of earlier runs,
// so the encoding must never change.
func (c *csvReader) toJSON(fields []string) []byte {
	object := make([]byte, 0, len(c.lines.row)+16*len(fields))
	separator := byte('{')
	for i, name := range c.columns {
		if name == "" {
			continue
		}

		object = append(append(object, separator), c.prefixes[i]...)
		object, _ = jsontext.AppendQuote(object, fields[i]) // fails only for invalid UTF-8, which csvLines refuses
		separator = ','
	}
	return append(object, '}')
}
