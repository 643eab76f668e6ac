package input

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A csvReader turns each row of a CSV file into a JSON object of strings. It first finds the header (csv_header.go),
// and then reads the rows (this file). csv_lines.go splits the text into rows and fields.
type csvReader struct {
	opts  *Options
	lines *csvLines

	// findHeader sets these fields.
	columns     *csvColumns
	dialect     csvDialect
	headerLine  int  // with [Options.CSVColumns], the line of the first row
	hasPreamble bool // the file has a line for Excel or PowerShell above its header
	hasTitle    bool // rows above the header were skipped
	// hasSeparator is false if the header has a single column, and nothing says which separator the file uses.
	hasSeparator bool

	firstRowLine int
	firstLabel   string // the first row's cell in a first column without a name
	rowWidth     int    // the number of fields that the first row has, and all others must have; 0 before that row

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

// errAnotherTitle is the cause if a file with a title has its header a second time.
var errAnotherTitle = errors.New("so the rows above it may be another title; if files were joined, import each on its own")

// next returns the next row that is not empty, or io.EOF.
func (c *csvReader) next() (csvRow, error) {
	if c.columns == nil && c.err == nil {
		if c.err = c.findHeader(); c.err == nil {
			c.err = c.readAhead()
			c.warnOfDoubtfulColumns()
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

// readAhead checks the first rows, as far as they have arrived, and drops them all if one does not fit. A title that
// was taken for the header shows only at the real header, and the lines between the two must not become records.
func (c *csvReader) readAhead() error {
	for c.needsAnotherRow() || len(c.ahead) < maxTitleRows && c.lines.hasMore() {
		previousEnd := c.lines.linesRead
		row, err := c.readRow()
		switch {
		case err == nil && c.hasTitle && len(c.ahead) > 0 && row.line > previousEnd+1 && hasOnlyWords(row):
			// Banks put a table of account details between the title and the real header, which has only words.
			c.ahead = nil
			return fmt.Errorf("line %d may begin another table than %s; keep only one table, without a title",
				row.line, c.describeHeader())
		case errors.Is(err, io.EOF) && len(c.ahead) == 1 && c.needsAnotherRow():
			c.ahead = nil
			return fmt.Errorf("line %d has %s, but %s has %d; quote any value with a separator, or delete the row's last one",
				c.firstRowLine, countFields(c.rowWidth), c.describeHeader(), len(c.columns.names))
		case errors.Is(err, errRowShape), errors.Is(err, errAnotherTitle), errors.Is(err, errInvalidCSV) && len(c.ahead) == 0:
			c.ahead = nil
			return fmt.Errorf("%w%s", err, c.titleHint())
		case err != nil:
			return err
		}
		c.ahead = append(c.ahead, row)
	}
	return nil
}

// hasOnlyWords reports whether none of a row's values is a number or a date, so that it could be a header.
func hasOnlyWords(row csvRow) bool {
	var values map[string]string
	_ = json.Unmarshal(row.object, &values) // toJSON has written it
	return !slices.ContainsFunc(slices.Collect(maps.Values(values)), numberOrDate().MatchString)
}

// needsAnotherRow reports whether readAhead must wait for a row. If the first is longer than the header, only the
// second shows whether all rows end with a separator, or the first has one within a value.
func (c *csvReader) needsAnotherRow() bool {
	return len(c.ahead) == 0 || len(c.ahead) == 1 && c.rowWidth > len(c.columns.names)
}

// warnOfDoubtfulColumns names the fields if the first rows are in a form that a broken file can have too.
func (c *csvReader) warnOfDoubtfulColumns() {
	if len(c.ahead) == 0 {
		return
	}

	first := c.ahead[0]
	if c.rowWidth > len(c.columns.names) {
		c.warn("the rows end with a separator that %s lacks; check that no value was cut in line %d: %.200s",
			c.describeHeader(), first.line, first.object)
	}

	// pandas and R number their rows by default. Any other text may belong to a header below a title in the second cell.
	if _, err := strconv.Atoi(c.firstLabel); err != nil && c.firstLabel != "" {
		c.warn("the first column has no name in %s, and becomes %s; check line %d: %.200s",
			c.describeHeader(), rowLabelField, first.line, first.object)
	}
}

// readRow returns the next row that has data.
func (c *csvReader) readRow() (csvRow, error) {
	fields, err := c.readDataFields()
	if err != nil {
		return csvRow{}, err
	}
	if err := c.checkShape(fields); err != nil {
		return csvRow{}, err
	}

	if c.lines.firstLine == c.firstRowLine && c.columns.names[0] == "" {
		c.firstLabel = strings.TrimSpace(fields[0])
	}

	c.warnIfRowsAreSwallowed(fields)
	return csvRow{c.columns.toJSON(fields, len(c.lines.row)), c.lines.firstLine}, nil
}

// readDataFields passes over empty rows, and over the preamble and the header of each file that was joined to the first.
func (c *csvReader) readDataFields() ([]string, error) {
	// In a file with one column, a row that looks like a header or a preamble may just as well be a value.
	hasSeveralColumns := len(c.columns.names) > 1
	mayBeHeader := hasSeveralColumns

	for {
		fields, err := c.lines.readFields(c.dialect)
		switch {
		case err != nil:
			return nil, err
		case isEmptyRow(fields):
		case (hasSeveralColumns || c.hasPreamble) && isPreamble(c.lines.row):
			mayBeHeader = true
		case !mayBeHeader || !c.columns.areAllNamedIn(fields):
			return fields, nil
		case c.hasTitle:
			return nil, fmt.Errorf("line %d repeats %s, %w", c.lines.firstLine, c.describeHeader(), errAnotherTitle)
		case c.columns.areInOrderIn(fields):
			c.warn("line %d repeats the header, and is skipped", c.lines.firstLine)
			mayBeHeader = hasSeveralColumns
		case c.columns.countNames() == 1:
			return fields, nil
		default:
			return nil, fmt.Errorf("line %d has the names of the columns in another order than %s; "+
				"if files were joined, import each on its own", c.lines.firstLine, c.describeHeader())
		}
	}
}

func isEmptyRow(fields []string) bool { return !slices.ContainsFunc(fields, hasValue) }

func hasValue(field string) bool { return strings.TrimSpace(field) != "" }

// checkShape fails with [errRowShape] if a row does not fit the header.
func (c *csvReader) checkShape(fields []string) error {
	if err := c.checkSingleColumn(fields); err != nil {
		return err
	}
	if err := c.checkWidth(fields); err != nil {
		return err
	}

	if i := c.columns.indexOfUnnamedValue(fields); i >= 0 {
		return fmt.Errorf("line %d has a value in column %d, which has no name in %s; %w",
			c.lines.firstLine, i+1, c.describeHeader(), errRowShape)
	}
	return nil
}

// checkSingleColumn refuses any separator outside of quotes, if the header has had none.
func (c *csvReader) checkSingleColumn(fields []string) error {
	if c.hasSeparator {
		return nil
	}

	row := c.lines.row
	i := bytes.IndexAny(row, csvSeparators)
	if isOneQuotedField := len(fields) == 1 && row[0] == '"'; isOneQuotedField || i < 0 {
		return nil
	}
	return fmt.Errorf("line %d has %q, but %s has one column; %w; if that is part of a value, give another --csv-separator",
		c.lines.firstLine, row[i], c.describeHeader(), errRowShape)
}

// checkWidth lets the first row differ from the header in empty fields at the end, because some programs end only the
// rows or only the header with a separator. All rows must then agree, or a separator within a value would go unnoticed.
func (c *csvReader) checkWidth(fields []string) error {
	names := c.columns.names
	if c.rowWidth == 0 {
		c.rowWidth, c.firstRowLine = len(names), c.lines.firstLine
		shared := min(len(fields), len(names))
		if len(fields) > 1 && isEmptyRow(fields[shared:]) && isEmptyRow(names[shared:]) {
			c.rowWidth = len(fields)
		}
	}

	switch {
	case len(fields) == c.rowWidth:
		return nil
	case c.rowWidth != len(names):
		return fmt.Errorf("line %d has %s, but line %d has %d, and %s has %d; %w", c.lines.firstLine,
			countFields(len(fields)), c.firstRowLine, c.rowWidth, c.describeHeader(), len(names), errRowShape)
	}
	return fmt.Errorf("line %d has %s, but %s has %d; %w",
		c.lines.firstLine, countFields(len(fields)), c.describeHeader(), len(names), errRowShape)
}

func countFields(n int) string {
	if n == 1 {
		return "1 field"
	}
	return fmt.Sprintf("%d fields", n)
}

// warnIfRowsAreSwallowed warns of a field that may consist of several rows. Many programs quote nothing between tabs,
// so a value may begin with a quote that only a later row happens to close.
func (c *csvReader) warnIfRowsAreSwallowed(fields []string) {
	if c.dialect.separators != "\t" || c.lines.firstLine == c.lines.linesRead {
		return
	}

	spansRows := func(field string) bool { return strings.Contains(field, "\t") && strings.Contains(field, "\n") }
	if slices.ContainsFunc(fields, spansRows) {
		c.warn("line %d opens a quote that is closed in line %d, so those lines are one record; "+
			"if they are separate rows, export them as CSV, with quotes", c.lines.firstLine, c.lines.linesRead)
	}
}

func (c *csvReader) warn(format string, args ...any) {
	if c.opts.Warn != nil {
		c.opts.Warn(fmt.Sprintf(format, args...))
	}
}
