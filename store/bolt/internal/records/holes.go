package records

import (
	"iter"
	"math"
	"sort"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/batch"
)

// Span is a range of offsets. To is not part of it.
type Span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Holes are the erased offsets of a partition. A value never changes, so a read can keep the one that it saw at its
// start. The zero value has none.
type Holes struct {
	ranges *btree.Map[int64, int64] // first offset → end. They do not overlap, and each lies in one segment
	floor  int64                    // see WithAllBelow
}

// With returns the holes with another range, which replaces one that begins at the same offset.
func (h Holes) With(r Span) Holes {
	if h.ranges == nil {
		h.ranges = btree.NewMap[int64, int64](0)
	} else {
		h.ranges = h.ranges.Copy() // shares all nodes that do not change
	}
	h.ranges.Set(r.From, r.To)
	return h
}

// Since returns the holes without the ranges that begin below an offset.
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

// WithAllBelow returns holes that also include every offset below the given one. So reads and tidying treat trimmed
// records like erased ones.
func (h Holes) WithAllBelow(offset int64) Holes {
	h.floor = offset
	return h
}

// Around returns the range that contains an offset.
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

// NextRecord returns the first offset from the given one on that is not a hole.
func (h Holes) NextRecord(offset int64) int64 {
	for r, ok := h.Around(offset); ok; r, ok = h.Around(offset) {
		offset = r.To
	}
	return offset
}

// NextHole returns the first offset from the given one on that is a hole, or math.MaxInt64.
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

// liveRanges returns the unbroken ranges of records in a range of offsets. It passes through the holes once, because a
// search for each of them would take ten times as long.
func (h Holes) liveRanges(all Span) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		from, more := h.NextRecord(all.From), true
		if h.ranges != nil {
			h.ranges.Ascend(from, func(hole, end int64) bool {
				if hole >= all.To {
					return false
				}
				more = hole == from || yield(Span{from, hole})
				from = end
				return more
			})
		}
		if more && from < all.To {
			yield(Span{from, all.To})
		}
	}
}

// Page returns the offsets of a batch that a read of some records from an offset needs. The parts at both ends are whole.
// Without this limit, each small page of a large batch with scattered holes would cost as much as all of its parts.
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
	for r := range h.liveRanges(Span{max(page.From, offset), whole.To}) {
		if missing -= r.To - r.From; missing <= 0 {
			return Span{page.From, r.To}
		}
	}
	return page
}

// Count returns how many offsets of a range are not holes.
func (h Holes) Count(all Span) (n int64) {
	for r := range h.liveRanges(all) {
		n += r.To - r.From
	}
	return n
}

// Part is a batch, or an unbroken part of a batch that has holes, which is encoded as a batch of its own.
type Part struct {
	Span
	Bytes []byte
}

// Count counts the records of some parts.
func Count(parts []Part) (n int64) {
	for i := range parts {
		n += parts[i].To - parts[i].From
	}
	return n
}

// Cut returns what is left of some parts. If no hole touches them, that is the same slice.
func (h Holes) Cut(parts []Part) ([]Part, error) { return h.CutPage(parts, Span{0, math.MaxInt64}) }

// CutPage is like Cut, but returns only the parts of a [Holes.Page].
func (h Holes) CutPage(parts []Part, page Span) (left []Part, err error) {
	if parts = partsOverlapping(parts, page); len(parts) == 0 || h.NextHole(parts[0].From) >= parts[len(parts)-1].To {
		return parts, nil
	}
	for _, p := range parts {
		switch {
		case h.NextHole(p.From) >= p.To:
			left = append(left, p)
		case h.NextRecord(p.From) < p.To:
			if left, err = h.splitAroundHoles(left, p, Span{max(p.From, page.From), min(p.To, page.To)}); err != nil {
				return nil, err
			}
		}
	}
	return left, nil
}

// partsOverlapping returns those of some parts that have offsets of a range.
func partsOverlapping(parts []Part, r Span) []Part {
	parts = parts[sort.Search(len(parts), func(i int) bool { return parts[i].To > r.From }):]
	return parts[:sort.Search(len(parts), func(i int) bool { return parts[i].From >= r.To })]
}

// splitAroundHoles encodes the records between the holes in a range of a part, and appends them to left. It verifies the part
// first. Otherwise damaged records would get a valid checksum.
func (h Holes) splitAroundHoles(left []Part, p Part, wanted Span) ([]Part, error) {
	if err := batch.Verify(p.Bytes, int32(p.To-p.From)); err != nil {
		return nil, err
	}
	var (
		records batch.Reader
		record  batch.Record
		builder batch.Builder
	)
	if err := records.ResetVerified(p.Bytes); err != nil {
		return nil, err
	}
	offset := p.From
	for kept := range h.liveRanges(wanted) {
		builder.Reset()
		for ; offset < kept.To; offset++ {
			if _, err := records.Next(&record); err != nil {
				return nil, err
			}
			if offset >= kept.From {
				builder.Add(&record)
			}
		}
		left = append(left, Part{kept, builder.Encode().Bytes})
	}
	return left, nil
}
