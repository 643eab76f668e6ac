package push

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/server/internal/match"
)

// filter selects the records that a push sends.
type filter struct{ conditions match.Filter }

// parseFilter parses the texts of a push's filter, which are listed by their place.
func parseFilter(texts map[string][]string) (f filter, err error) {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if len(texts[name]) == 0 {
			return filter{}, errors.New("has a place without texts, which no record would match")
		}
		for _, text := range texts[name] {
			if err := f.conditions.Where(name, text); err != nil {
				return filter{}, fmt.Errorf("has the place %.100q; %w", name, err)
			}
		}
	}
	return f, nil
}

func (f *filter) matches(r *Record) bool { return f.conditions.Matches(&r.Record) }
