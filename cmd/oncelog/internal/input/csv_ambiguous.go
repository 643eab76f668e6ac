package input

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file stops at rows that fit the header, but would probably be stored wrongly. A sound file can have such rows
// too, so --csv-header lets them pass.

// isTrusted reports whether an ambiguous file is read anyway. Beside --csv-columns, --csv-header only says that the
// file has a header.
func (c *csvReader) isTrusted() bool { return c.opts.CSVHeader && c.opts.CSVColumns == nil }

// trustHint says how to read an ambiguous file anyway, if the condition holds.
func (c *csvReader) trustHint(condition string) string {
	if c.opts.CSVColumns != nil {
		return "if " + condition + ", put the names into the file's header, and pass --csv-header without --csv-columns"
	}
	return "if " + condition + ", pass --csv-header"
}

// stopUnlessTrusted returns the problem as an error, or only warns of it if the file is trusted.
func (c *csvReader) stopUnlessTrusted(problem, harmlessIf string) error {
	if c.isTrusted() {
		c.warn("%s", problem)
		return nil
	}
	return errors.New(problem + "; " + c.trustHint(harmlessIf))
}

// checkSimilarHeader stops at the header of a joined file whose names differ a little, because its columns may too.
func (c *csvReader) checkSimilarHeader(fields [][]byte) error {
	switch line := c.lines.firstLine; {
	case !c.ownNames.areMostlyIn(fields):
		return nil
	case line == c.headerLine:
		return fmt.Errorf("line %d looks like a header; to replace it with --csv-columns, add --csv-header; %s",
			line, c.trustHint("it is a row of data"))
	default:
		return c.stopUnlessTrusted(fmt.Sprintf("line %d looks like another header, because it has most names of the "+
			"columns; if files were joined, import each on its own", line), "it is a row of data")
	}
}

// checkStrayQuote stops at a field that seems to consist of several rows. Many programs quote nothing between tabs, so
// a value may begin with a quote that only a later row happens to close.
func (c *csvReader) checkStrayQuote[F csvField](fields []F) error {
	spansRows := func(field F) bool {
		return strings.Contains(string(field), "\t") && strings.Contains(string(field), "\n")
	}
	if c.dialect.separators != "\t" || c.lines.firstLine == c.lines.linesRead || !slices.ContainsFunc(fields, spansRows) {
		return nil
	}

	problem := fmt.Sprintf("line %d opens a quote that is closed in line %d, so those lines are one record; "+
		"if they are separate rows, export them as CSV, with quotes", c.lines.firstLine, c.lines.linesRead)
	for line := range bytes.Lines(c.lines.row) {
		if tabs := bytes.Count(line, []byte("\t")); tabs == 0 || tabs != len(fields)-1 {
			c.warn("%s", problem)
			return nil
		}
	}
	return c.stopUnlessTrusted(problem, "they are one row")
}

// checkRowNumbers stops at the first row if its number is to become part of a digest.
func (c *csvReader) checkRowNumbers() error {
	_, err := strconv.Atoi(c.firstLabel)
	if isRowNumber := err == nil; !isRowNumber || !slices.Contains(c.opts.KeyPartsAt, Digest) {
		return nil
	}

	return c.stopUnlessTrusted(fmt.Sprintf("line %d has a row number in a first column without a name, so each:digest "+
		"stores a row again if its number changes; for a new topic, export the file with index=False in pandas or "+
		"row.names=FALSE in R, which changes every digest", c.firstRowLine), "the topic already has such rows")
}
