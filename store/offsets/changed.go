package offsets

import "slices"

// ChangedSince returns the ranges of the set that are new or have grown since an earlier state of it. A commit adds its
// ranges to the stored ones, so it need send only these. They are whole ranges, and so never more than the set has.
func (s Set) ChangedSince(earlier Set) Set {
	known := slices.Collect(earlier.Ranges())
	var b builder
	for r := range s.Ranges() {
		for len(known) > 0 && known[0].Last < r.First {
			known = known[1:]
		}
		if len(known) == 0 || r.First < known[0].First || r.Last > known[0].Last {
			b.add(r)
		}
	}
	return b.set()
}
