package offsets

// ChangedSince returns the ranges of s that are new or have grown compared with earlier. The server merges
// committed ranges into the stored ones, so an offset commit only needs to send these. Ranges are returned
// whole, so the result never has more ranges than s.
func (s Set) ChangedSince(earlier Set) Set {
	known := rangeCursor{rest: earlier.binary}
	var b setBuilder
	for r := range s.Ranges() {
		known.skipRangesBelow(r.First)
		if known.rest == "" || r.First < known.peek().First || r.Last > known.peek().Last {
			b.addRange(r)
		}
	}
	return b.build()
}
