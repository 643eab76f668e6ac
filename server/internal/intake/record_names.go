package intake

import (
	"strconv"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
)

// RecordNames says where each record is in a request's body. It does not refer to the body, which returns to its pool
// before the records are committed.
type RecordNames struct {
	layout bodyLayout
	// lines holds the zero-based line number of each record of NDJSON. Blank lines count, but are not records.
	lines []int32
}

func (b *parsedBody) recordNames() RecordNames {
	names := RecordNames{layout: b.layout}
	if b.layout != layoutLines {
		return names
	}

	names.lines = make([]int32, 0, len(b.values))
	for number := range codec.Lines(place.TrimBOM(b.body)) {
		names.lines = append(names.lines, int32(number))
	}
	return names
}

// Describe returns the JSON pointer of the i-th record, and a name such as "line 3".
func (n RecordNames) Describe(i int) (pointer, name string) {
	switch {
	case n.layout == layoutArray:
		return "/" + strconv.Itoa(i), "element " + strconv.Itoa(i+1)
	case i < len(n.lines):
		return "/records/" + strconv.Itoa(int(n.lines[i])), "line " + strconv.Itoa(int(n.lines[i])+1)
	}
	return "", "record 1"
}

// Position returns the number at the end of the i-th record's JSON pointer: that of its line or element, from 0.
func (n RecordNames) Position(i int) int64 {
	if i < len(n.lines) {
		return int64(n.lines[i])
	}
	return int64(i)
}
