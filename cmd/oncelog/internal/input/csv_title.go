package input

import (
	"errors"
	"io"
	"slices"
)

// This file tells a title above the header from the start of a file with one column.

// maxTitleRows is how many rows a title may have, apart from empty ones.
const maxTitleRows = 20

// skipTitle moves past a title, if the file has one. given is the file's separator, or 0 if that is unknown.
func (c *csvReader) skipTitle(given rune) {
	candidates := csvSeparators
	if given != 0 {
		candidates = string(given)
	}

	start := c.lines.csvPosition
	for _, separator := range candidates {
		lastLine, found := c.findEndOfTitle(separator, given != 0)
		header := c.lines.rowStart
		if !found || !c.isTableBelow(separator) {
			c.lines.csvPosition = start
			continue
		}

		c.lines.csvPosition, c.hasTitle = header, true
		if first := start.linesRead + 1; first == lastLine {
			c.warn("line %d is taken for a title, and is skipped", first)
		} else {
			c.warn("lines %d to %d are taken for a title, and are skipped", first, lastLine)
		}
		return
	}
}

// findEndOfTitle reads rows that have only a first value, up to one with several. They are a title if an empty row
// follows them, or a spreadsheet has padded them all with separators.
//
// After the second row, it reads only what has arrived, so that a file with one column is not delayed.
func (c *csvReader) findEndOfTitle(separator rune, isSeparatorGiven bool) (lastLine int, found bool) {
	titleRows, rowsWithAnotherSeparator, areAllPadded := 0, 0, true
	for titleRows <= maxTitleRows && (titleRows < 2 || c.lines.hasMore()) {
		fields, err := c.lines.readFields(tolerantDialect(separator))
		if err != nil {
			break // the error occurs again when the row is next read
		}
		if isEmptyRow(fields) {
			continue
		}

		isTitleRow := isEmptyRow(fields[1:])
		isPadded := isTitleRow && len(fields) > 1
		isAnother := func(r rune) bool { return r != separator }
		if !isSeparatorGiven && !isPadded && slices.ContainsFunc(findSeparators(c.lines.row), isAnother) {
			rowsWithAnotherSeparator++
		}
		if rowsWithAnotherSeparator == 2 {
			break // one may be a title with a comma, but two are a table
		}

		if !isTitleRow {
			followsEmptyRow := c.lines.firstLine > lastLine+1
			return lastLine, titleRows > 0 && countValues(fields) > 1 && (followsEmptyRow || areAllPadded)
		}
		titleRows++
		lastLine, areAllPadded = c.lines.linesRead, areAllPadded && isPadded
	}
	return 0, false
}

// isTableBelow reports whether one of the next rows has several values too. Otherwise the supposed header may be the
// only row of a list with a comma or a note. After the first row, it reads only what has arrived.
func (c *csvReader) isTableBelow(separator rune) bool {
	for rows := 0; rows < maxTitleRows && (rows == 0 || c.lines.hasMore()); {
		fields, err := c.lines.readFields(tolerantDialect(separator))
		switch {
		case err != nil:
			return !errors.Is(err, io.EOF) // any other error occurs again, and names its line
		case countValues(fields) > 1:
			return true
		case !isEmptyRow(fields):
			rows++
		}
	}
	return false
}

func countValues(fields []string) (count int) {
	for _, field := range fields {
		if hasValue(field) {
			count++
		}
	}
	return count
}
