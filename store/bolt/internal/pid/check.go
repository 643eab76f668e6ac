package pid

import (
	"fmt"
	"maps"
)

// CheckTotals recomputes the index by ID and each owner's count of names, which the registry updates incrementally, and
// describes the first difference. It visits all names, so only tests should call it.
func (r *Registry[P]) CheckTotals() error {
	wantByID, wantCounts := map[int64]*Named[P]{}, map[string]int{}
	for _, n := range r.byName {
		wantByID[n.ID] = n
		wantCounts[n.Owner]++
	}
	if !maps.Equal(r.byID, wantByID) {
		return fmt.Errorf("the index by ID has %d named producers, which are not the %d that have a name",
			len(r.byID), len(r.byName))
	}

	counts := maps.Clone(r.nameCountByOwner)
	maps.DeleteFunc(counts, func(_ string, count int) bool { return count == 0 })
	if !maps.Equal(counts, wantCounts) {
		return fmt.Errorf("the counts of names by owner are %v, want %v", counts, wantCounts)
	}
	return nil
}
