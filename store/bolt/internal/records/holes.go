package records

import (
	"iter"
	"math"
	"sort"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/batch"
)

// Span is the half-open range of offsets [From, To).
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Holes is the set of erased offsets in a partition. It is immutable, so a read can keep using the value that
// it saw when it started. The zero value is empty.
type Holes struct {
	// ranges maps the first offset of each erased range to its exclusive end. Ranges neither overlap nor cross
	// segment boundaries.
	ranges *btree.Map[int64, int64]
	// All offsets below floor count as erased too, because they were trimmed.
	floor int64
}

// With returns a copy of h with the erased range r added. An existing range that starts at the same offset is
// replaced.
func (h Holes) With(r Span) Holes {
	if h.ranges == nil {
		h.ranges = btree.NewMap[int64, int64](0)
	} else {
		h.ranges = h.ranges.Copy() // cheap, because the B-tree is copy-on-write
	}
	h.ranges.Set(r.From, r.To)
	return h
}

// Since returns a copy of h without the erased ranges that start below offset.
func (h Holes) Since(offset int64) Holes {
	if h.ranges == nil {
		return h
	}

	h.ranges = h.ranges.Copy()
	for first, _, ok := h.ranges.Min(); ok && first < offset; first, _, ok = h.ranges.Min() {
		h.ranges.Delete(first)
	}
	if h.ranges.Len() == 0 {
		h.ranges = nil
	}
	return h
}

// WithAllBelow returns a copy of h in which every offset below the given one also counts as erased. This lets
// reads and compaction treat trimmed records like erased ones.
func (h Holes) WithAllBelow(offset int64) Holes {
	h.floor = offset
	return h
}

// Around returns the erased range that contains offset. ok is false if the offset is not erased.
func (h Holes) Around(offset int64) (r Span, ok bool) {
	if offset < h.floor {
		return Span{0, h.floor}, true
	}
	if h.ranges != nil {
		h.ranges.Descend(offset, func(from, to int64) bool {
			r, ok = Span{from, to}, offset < to
			return false
		})
	}
	return r, ok
}

// NextRecord returns the first offset at or after the given one that is not erased.
func (h Holes) NextRecord(offset int64) int64 {
	for r, ok := h.Around(offset); ok; r, ok = h.Around(offset) {
		offset = r.To
	}
	return offset
}

// NextHole returns the first erased offset at or after the given one, or math.MaxInt64 if there is none.
func (h Holes) NextHole(offset int64) int64 {
	if _, ok := h.Around(offset); ok {
		return offset
	}

	next := int64(math.MaxInt64)
	if h.ranges != nil {
		h.ranges.Ascend(offset, func(from, _ int64) bool {
			next = from
			return false
		})
	}
	return next
}

// unerasedRanges iterates over the contiguous ranges of offsets that are not erased, within the given range. It
// makes a single pass over the B-tree, because a separate search for each range would take ten times as long.
func (h Holes) unerasedRanges(within Span) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		from := h.NextRecord(within.From)
		more := true
		if h.ranges != nil {
			h.ranges.Ascend(from, func(hole, end int64) bool {
				if hole >= within.To {
					return false
				}
				more = hole == from || yield(Span{from, hole})
				from = end
				return more
			})
		}
		if more && from < within.To {
			yield(Span{from, within.To})
		}
	}
}

// Page narrows a batch's offset range (whole) to the part needed to read count records from offset. The result
// starts and ends at an erased offset or a batch boundary. Reading a partly erased batch requires re-encoding
// it, so the narrower range keeps small reads cheap.
func (h Holes) Page(whole Span, offset int64, count int) Span {
	if h.NextHole(whole.From) >= whole.To {
		return whole
	}

	page := Span{max(whole.From, h.floor), whole.To}
	if h.ranges != nil {
		h.ranges.Descend(offset, func(_, end int64) bool {
			page.From = max(page.From, end)
			return false
		})
	}

	missing := int64(count)
	for r := range h.unerasedRanges(Span{max(page.From, offset), whole.To}) {
		missing -= r.To - r.From
		if missing <= 0 {
			return Span{page.From, r.To}
		}
	}
	return page
}

// Count returns how many offsets in a range are not erased.
func (h Holes) Count(all Span) (n int64) {
	for r := range h.unerasedRanges(all) {
		n += r.To - r.From
	}
	return n
}

// Part is a whole batch, or a contiguous range of the records that remain in a partly erased batch. In both
// cases, Bytes is a valid encoded batch.
type Part struct {
	Span
	Bytes []byte
}

// Count returns the total number of records in parts.
func Count(parts []Part) (n int64) {
	for i := range parts {
		n += parts[i].To - parts[i].From
	}
	return n
}

// Cut returns parts with the erased records removed. If none of their records is erased, it returns the input
// slice.
func (h Holes) Cut(parts []Part) ([]Part, error) { return h.CutPage(parts, Span{0, math.MaxInt64}) }

// CutPage returns the given batches without their erased records, and without the records outside the offset
// range page. Use [Holes.Page] to compute that range.
func (h Holes) CutPage(parts []Part, page Span) (left []Part, err error) {
	parts = batchPartsOverlapping(parts, page)
	if len(parts) == 0 || h.NextHole(parts[0].From) >= parts[len(parts)-1].To {
		return parts, nil
	}

	for _, p := range parts {
		switch {
		case h.NextHole(p.From) >= p.To:
			left = append(left, p)
		case h.NextRecord(p.From) < p.To:
			left, err = h.splitAroundErasedRecords(left, p, Span{max(p.From, page.From), min(p.To, page.To)})
			if err != nil {
				return nil, err
			}
		}
	}
	return left, nil
}

// batchPartsOverlapping returns the batches, or parts of batches, that overlap the given offsets. parts must be
// sorted by offset.
func batchPartsOverlapping(parts []Part, offsets Span) []Part {
	parts = parts[sort.Search(len(parts), func(i int) bool { return parts[i].To > offsets.From }):]
	return parts[:sort.Search(len(parts), func(i int) bool { return parts[i].From >= offsets.To })]
}

// splitAroundErasedRecords splits the batch p at its erased records, and appends the pieces that lie in the
// offset range wanted to dst, each encoded as its own batch. It verifies p's checksum first, because
// re-encoding would give corrupt records a valid checksum.
func (h Holes) splitAroundErasedRecords(dst []Part, p Part, wanted Span) ([]Part, error) {
	if err := batch.Verify(p.Bytes, int32(p.To-p.From)); err != nil {
		return nil, err
	}

	var records batch.Reader
	if err := records.ResetVerified(p.Bytes); err != nil {
		return nil, err
	}

	offset := p.From
	for kept := range h.unerasedRanges(wanted) {
		if err := records.Skip(int(kept.From - offset)); err != nil {
			return nil, err
		}
		encoded, err := records.Extract(int(kept.To - kept.From))
		if err != nil {
			return nil, err
		}

		dst = append(dst, Part{kept, encoded})
		offset = kept.To
	}
	return dst, nil
}
