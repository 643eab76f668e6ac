// Package offsets has a set of offsets that is kept as ranges.
//
// A consumer that processes several records of a partition at once finishes them in any order. Its position is the
// first record that is not finished, and a [Set] says which of the later ones are done.
package offsets

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// The limits of the set that a position may have. A [Set] itself has no limits.
const (
	// MaxRanges is the number of ranges that every engine accepts. The binary form of so many fits into the metadata
	// that Kafka keeps with a position.
	MaxRanges = 500
	// MaxStoredRanges is the number of ranges that no engine goes beyond; see store.MaxDoneRanges.
	MaxStoredRanges = 10_000
	// MaxAhead limits how far the set reaches: each offset is below the position plus MaxAhead.
	MaxAhead = 1_000_000
)

// maxOffset is the highest offset in a set. It leaves room for the offset after it.
const maxOffset = math.MaxInt64 - 1

// Range is the offsets from First to Last, both included.
type Range struct{ First, Last int64 }

// Set is a set of offsets. It never changes, so goroutines can share it. The zero value is empty, and two sets with the
// same offsets are equal under ==. The time that a method takes grows with the number of ranges.
type Set struct {
	binary string // see Set.Append
}

// Of returns the offsets that are in any of the ranges, which may overlap and come in any order. It leaves out negative
// offsets, and ranges that end before they begin.
func Of(ranges ...Range) Set {
	ranges = slices.Clone(ranges)
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	var b setBuilder
	for _, r := range ranges {
		b.add(Range{max(r.First, 0), min(r.Last, maxOffset)})
	}
	return b.build()
}

// Empty reports whether the set has no offsets.
func (s Set) Empty() bool { return s.binary == "" }

// Equal is the same as ==. Without it, go-cmp would panic on the structs of package store that have a set.
func (s Set) Equal(other Set) bool { return s == other }

// Ranges returns the ranges in ascending order. No two of them touch.
func (s Set) Ranges() iter.Seq[Range] {
	return func(yield func(Range) bool) {
		for c := (rangeCursor{rest: s.binary}); c.rest != ""; {
			if !yield(c.next()) {
				return
			}
		}
	}
}

// Len returns the number of ranges.
func (s Set) Len() int {
	varints := 0
	for i := range len(s.binary) {
		varints += int(^s.binary[i] >> 7) // only the last byte of a varint lacks the highest bit
	}
	return varints / 2
}

// Count returns the number of offsets.
func (s Set) Count() (n int64) {
	for r := range s.Ranges() {
		n += r.Last - r.First + 1
	}
	return n
}

// Contains reports whether an offset is in the set.
func (s Set) Contains(offset int64) bool {
	first, _ := s.Gap(offset)
	return first != offset
}

// Gap returns the next run of offsets that are not in the set. first is the lowest such offset from the given one on.
// end is where the next range begins, or [math.MaxInt64] if there is none.
func (s Set) Gap(from int64) (first, end int64) {
	for r := range s.Ranges() {
		if from < r.First {
			return from, r.First
		}
		from = max(from, r.Last+1)
	}
	return from, math.MaxInt64
}

// Union returns the offsets that are in either set. Adding a few ranges to many is quick, because the ranges before and
// after the new ones are copied as bytes.
func (s Set) Union(other Set) Set {
	switch {
	case other.Empty():
		return s
	case s.Empty():
		return other
	}
	low, high := rangeCursor{rest: s.binary}, rangeCursor{rest: other.binary}
	if high.peek().First < low.peek().First {
		low, high = high, low
	}
	before := low.skipBelow(high.peek().First - 1)
	b := setBuilder{binary: append(make([]byte, 0, s.Size()+other.Size()), before...), after: low.after}
	for low.rest != "" && high.rest != "" {
		if high.peek().First < low.peek().First {
			low, high = high, low
		}
		b.add(low.next())
	}
	if low.rest == "" {
		return b.buildWithRemainingRanges(high)
	}
	return b.buildWithRemainingRanges(low)
}

// From returns the set without the offsets below the given one.
func (s Set) From(offset int64) Set {
	c := rangeCursor{rest: s.binary}
	if s.Empty() || offset <= c.peek().First {
		return s
	}
	if c.skipBelow(offset); c.rest == "" {
		return Set{}
	}
	var b setBuilder
	r := c.next()
	b.add(Range{max(r.First, offset), r.Last})
	return b.buildWithRemainingRanges(c)
}

// Below returns the set without the given offset and those above it.
func (s Set) Below(offset int64) Set {
	c := rangeCursor{rest: s.binary}
	before := c.skipBelow(offset)
	if c.rest == "" {
		return s
	}
	b := setBuilder{binary: []byte(before), after: c.after}
	b.add(Range{c.peek().First, max(offset, 0) - 1})
	return b.build()
}

// Without returns the offsets that are not in the other set.
func (s Set) Without(other Set) Set {
	if other.Empty() {
		return s
	}
	var b setBuilder
	cuts := rangeCursor{rest: other.binary}
	for r := range s.Ranges() {
		for cuts.skipBelow(r.First); cuts.rest != "" && cuts.peek().First <= r.Last; cuts.next() {
			cut := cuts.peek()
			b.add(Range{r.First, cut.First - 1})
			if r.First = cut.Last + 1; cut.Last > r.Last {
				break // it may cut the next range too
			}
		}
		b.add(r)
	}
	return b.build()
}
