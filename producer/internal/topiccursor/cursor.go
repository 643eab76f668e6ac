// Package topiccursor tracks the position of a reader in all partitions of a topic, to the record.
//
// The server issues cursors only between pages. To resume within a page, a reader fetches that page again, and skips
// the records that it has already returned. Its cursor then looks like START~0.6~1.2~~END, as in the Python and
// TypeScript clients:
//
//   - START is the server's cursor before the page.
//   - Each ~PARTITION.OFFSET says to skip that partition's records before that offset.
//   - END is the server's cursor after the page that had those records. A reader that resumes may get pages with
//     other boundaries, so a cursor can have several such groups. Cursors from before release 0.10 have no END.
package topiccursor

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const skipSyntax = `~(\d{1,9})\.(\d{1,18})(?:~~([^~]+))?`

var (
	skipPattern   = regexp.MustCompile(skipSyntax)
	cursorPattern = regexp.MustCompile(`^[^~]+(?:` + skipSyntax + `)*$`)
)

// A Cursor is a reader's position. Create it with [Parse].
type Cursor struct {
	start string
	skips map[int]skip // by partition
}

// A skip says how far a reader is ahead of its cursor's start in one partition.
type skip struct {
	before  int64
	pageEnd string
}

// Parse parses the result of [Cursor.String], and reports whether it is well-formed. The empty string is the cursor
// of a reader that has not started.
func Parse(text string) (Cursor, bool) {
	if text != "" && !cursorPattern.MatchString(text) {
		return Cursor{}, false
	}

	start, _, _ := strings.Cut(text, "~")
	c := Cursor{start: start, skips: map[int]skip{}}
	pageEnd := ""
	for _, match := range slices.Backward(skipPattern.FindAllStringSubmatch(text, -1)) {
		// The pattern allows only numbers that fit.
		partition, _ := strconv.Atoi(match[1])
		before, _ := strconv.ParseInt(match[2], 10, 64)
		pageEnd = cmp.Or(match[3], pageEnd)
		c.skips[partition] = skip{before, pageEnd}
	}
	return c, true
}

// String returns the cursor as text.
func (c *Cursor) String() string { return c.StringFrom(c.start) }

// StringFrom returns the text of a cursor that skips the same records as c, but has another start.
func (c *Cursor) StringFrom(start string) string {
	groups := map[string][]byte{}
	for _, partition := range slices.Sorted(maps.Keys(c.skips)) {
		s := c.skips[partition]
		groups[s.pageEnd] = fmt.Appendf(groups[s.pageEnd], "~%d.%d", partition, s.before)
	}

	text := []byte(start)
	for _, pageEnd := range slices.Sorted(maps.Keys(groups)) {
		if pageEnd != "" {
			text = fmt.Appendf(text, "%s~~%s", groups[pageEnd], pageEnd)
		}
	}
	return string(append(text, groups[""]...))
}

// Start returns the server's cursor from which to fetch the next page.
func (c *Cursor) Start() string { return c.start }

// Advance moves the cursor past a record of the page that ends at pageEnd. It returns false if the cursor was past
// that record already.
func (c *Cursor) Advance(partition int, offset int64, pageEnd string) bool {
	before := c.skips[partition].before
	// The last skipped record also takes the new page's end. Otherwise the text would grow with each resumption.
	if offset+1 >= before {
		c.skips[partition] = skip{offset + 1, pageEnd}
	}
	return offset >= before
}

// FinishPage moves the start to the end of a page, all of whose records have been passed to [Cursor.Advance].
func (c *Cursor) FinishPage(pageEnd string) {
	c.start = pageEnd
	maps.DeleteFunc(c.skips, func(_ int, s skip) bool { return s.pageEnd == pageEnd })
}

// PageEnds returns the END cursors of the selected partitions. The server rejects such a cursor if it has lost
// records before it.
func (c *Cursor) PageEnds(selected func(partition int) bool) []string {
	var ends []string
	for partition, s := range c.skips {
		if s.pageEnd != "" && !slices.Contains(ends, s.pageEnd) && selected(partition) {
			ends = append(ends, s.pageEnd)
		}
	}
	return ends
}
