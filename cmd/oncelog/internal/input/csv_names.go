package input

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// csvNames are the names in a file's own header, by which the header of a joined file is recognized. Unlike those of
// [csvColumns], they may occur twice, because --csv-columns can replace them.
type csvNames struct {
	byColumn []string        // "" for a column without a name
	sorted   []string        // without the empty ones
	words    map[string]bool // in lower case, and without numbers and dates, which rows of data have too

	// hasLength is true at the length of each word, in characters and modulo 64. It rules out most values cheaply.
	hasLength [64]bool
}

func newCSVNames(header []string) *csvNames {
	n := &csvNames{words: map[string]bool{}}
	for _, field := range header {
		name := strings.TrimSpace(field)
		n.byColumn = append(n.byColumn, name)
		if name != "" {
			n.sorted = append(n.sorted, name)
		}
		if name != "" && !numberOrDate().MatchString(name) {
			n.words[strings.ToLower(name)] = true
			n.hasLength[utf8.RuneCountInString(name)%64] = true
		}
	}

	slices.Sort(n.sorted)
	return n
}

// areAllIn reports whether the values of a row are exactly the names, in any order.
func (n *csvNames) areAllIn(fields []string) bool {
	var values []string
	for _, field := range fields {
		value := strings.TrimSpace(field)
		if _, isName := slices.BinarySearch(n.sorted, value); isName {
			values = append(values, value)
		} else if value != "" {
			return false
		}
	}

	slices.Sort(values)
	return slices.Equal(values, n.sorted)
}

// areInOrderIn reports whether a row has each name in its own column.
func (n *csvNames) areInOrderIn(fields []string) bool {
	for i, name := range n.byColumn {
		if name != "" && (i >= len(fields) || strings.TrimSpace(fields[i]) != name) {
			return false
		}
	}
	return true
}

// areMostlyIn reports whether a row has more than half of the names, and at least two, in any order and letter case.
func (n *csvNames) areMostlyIn(fields []string) bool {
	needed := max(2, len(n.words)/2+1)

	var found []string
	for i := 0; len(found) < needed && len(found)+len(fields)-i >= needed; i++ {
		value := strings.TrimSpace(fields[i])
		if !n.hasLength[utf8.RuneCountInString(value)%64] {
			continue
		}

		if word := strings.ToLower(value); n.words[word] && !slices.Contains(found, word) {
			found = append(found, word)
		}
	}
	return len(found) == needed
}
