// Package offsets provides [Set], an immutable set of offsets that is stored as ranges. The set operations are
// in offsets.go, and the text and binary forms are in encoding.go.
//
// A consumer that processes several records of a partition concurrently finishes them in any order. Its
// committed offset is that of the first unfinished record, and a Set holds the later offsets that are already
// complete.
//
// This package is an implementation detail of oncelog, and can change in any release.
package offsets

import (
	"cmp"
	"iter"
	"math"
	"slices"
)

// Along with its committed offset, a consumer can store the later offsets that it has completed out of order.
// These limits apply to such commits; a [Set] itself has no limits.
const (
	// MaxRanges is the number of completed offset ranges that every storage engine accepts in a commit. That
	// many ranges fit in the metadata that Kafka stores with a committed offset.
	MaxRanges = 500
	// MaxStoredRanges is the highest number of completed offset ranges that any storage engine keeps with a
	// committed offset. store.MaxDoneRanges gives a particular engine's limit.
	MaxStoredRanges = 10_000
	// MaxAhead limits how far ahead a consumer may complete records: each completed offset must be below the
	// committed offset plus MaxAhead.
	MaxAhead = 1_000_000
)

// maxOffset is the highest offset that a set can contain, chosen so that adding 1 cannot overflow.
const maxOffset = math.MaxInt64 - 1

// Range is the offsets from First to Last, both included.
type Range struct{ First, Last int64 }

// Set is an immutable set of offsets, so goroutines can share it. The zero value is empty, and two sets with
// the same offsets are equal under ==. Most methods take time proportional to the number of ranges.
type Set struct {
	binary string // the ranges as delta-encoded varints; Set.Append describes the encoding
}

// Of returns the offsets that are in any of the ranges, which may overlap and come in any order. It leaves out negative
// offsets, and ranges that end before they begin.
func Of(ranges ...Range) Set {
	ranges = slices.Clone(ranges)
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	var b setBuilder
	for _, r := range ranges {
		b.addRange(Range{max(r.First, 0), min(r.Last, maxOffset)})
	}
	return b.build()
}

// Empty reports whether the set has no offsets.
func (s Set) Empty() bool { return s.binary == "" }

// Equal reports whether s == other. It exists for go-cmp, which would otherwise panic on the unexported field
// when it compares structs that contain a Set.
func (s Set) Equal(other Set) bool { return s == other }

// Ranges iterates over the set's ranges in ascending order. They never overlap and are never adjacent.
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
		varints += int(^s.binary[i] >> 7) // count the bytes with a clear high bit, each of which ends a varint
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

// Gap returns the next range [first, end) of offsets that are not in the set, starting at or after from. end is
// [math.MaxInt64] if the set contains no later offsets.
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

	before := low.skipRangesBelow(high.peek().First - 1)
	b := setBuilder{binary: append(make([]byte, 0, s.Size()+other.Size()), before...), after: low.after}
	for low.rest != "" && high.rest != "" {
		if high.peek().First < low.peek().First {
			low, high = high, low
		}
		b.addRange(low.next())
	}

	if low.rest == "" {
		return b.addRemainingAndBuild(high)
	}
	return b.addRemainingAndBuild(low)
}

// From returns the subset of offsets that are greater than or equal to offset.
func (s Set) From(offset int64) Set {
	c := rangeCursor{rest: s.binary}
	if s.Empty() || offset <= c.peek().First {
		return s
	}
	c.skipRangesBelow(offset)
	if c.rest == "" {
		return Set{}
	}

	var b setBuilder
	r := c.next()
	b.addRange(Range{max(r.First, offset), r.Last})
	return b.addRemainingAndBuild(c)
}

// Below returns the subset of offsets that are less than offset.
func (s Set) Below(offset int64) Set {
	c := rangeCursor{rest: s.binary}
	before := c.skipRangesBelow(offset)
	if c.rest == "" {
		return s
	}
	b := setBuilder{binary: []byte(before), after: c.after}
	b.addRange(Range{c.peek().First, max(offset, 0) - 1})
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
		for cuts.skipRangesBelow(r.First); cuts.rest != "" && cuts.peek().First <= r.Last; cuts.next() {
			cut := cuts.peek()
			b.addRange(Range{r.First, cut.First - 1})
			r.First = cut.Last + 1
			if cut.Last > r.Last {
				break // keep the range that is being subtracted, because it may also overlap the next range of s
			}
		}
		b.addRange(r)
	}
	return b.build()
}
