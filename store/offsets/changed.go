package offsets

// ChangedSince returns the ranges of the set that are new or have grown since an earlier state of it. A commit adds its
// ranges to the stored ones, so it need send only these. They are whole ranges, and so never more than the set has.
func (s Set) ChangedSince(earlier Set) Set {
	known := rangeCursor{rest: earlier.binary}
	var b setBuilder
	for r := range s.Ranges() {
		known.skipBelow(r.First)
		if known.rest == "" || r.First < known.peek().First || r.Last > known.peek().Last {
			b.add(r)
		}
	}
	return b.build()
}
