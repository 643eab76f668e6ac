package push

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/server/internal/match"
)

// recordFilter selects which records a push subscription delivers.
type recordFilter struct{ conditions match.Filter }

// parseFilter parses a push subscription's filter setting, which maps each selector, such as "header:X-Type" or
// "body:/type", to the values that it should match.
func parseFilter(valuesBySelector map[string][]string) (f recordFilter, err error) {
	for _, name := range slices.Sorted(maps.Keys(valuesBySelector)) {
		if len(valuesBySelector[name]) == 0 {
			return recordFilter{}, errors.New("has a place without texts, which no record would match")
		}
		for _, text := range valuesBySelector[name] {
			if err := f.conditions.Where(name, text); err != nil {
				return recordFilter{}, fmt.Errorf("has the place %.100q; %w", name, err)
			}
		}
	}
	return f, nil
}

func (f *recordFilter) matches(r *Record) bool { return f.conditions.Matches(&r.Record) }
