package bolt

import (
	"iter"
	"math"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/store/batch"
)

// span is a range of offsets. To is not part of it.
type span struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// holes are the erased offsets of a partition. A value never changes, so a read can keep the one that it saw at its
// start. The zero value has none.
type holes struct {
	ranges *btree.Map[int64, int64] // first offset → end. They do not overlap, and each lies in one segment
	floor  int64                    // see withAllBelow
}

// with returns the holes with another range, which replaces one that begins at the same offset.
func (h holes) with(r span) holes {
	if h.ranges == nil {
		h.ranges = btree.NewMap[int64, int64](0)
	} else {
		h.ranges = h.ranges.Copy() // shares all nodes that do not change
	}
	h.ranges.Set(r.From, r.To)
	return h
}

// from returns the holes without the ranges that begin below an offset.
func (h holes) from(offset int64) holes {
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

// withAllBelow returns holes that also include every offset below the given one. So reads and tidying treat trimmed
// records like erased ones.
func (h holes) withAllBelow(offset int64) holes {
	h.floor = offset
	return h
}

// around returns the range that contains an offset.
func (h holes) around(offset int64) (r span, ok bool) {
	if offset < h.floor {
		return span{0, h.floor}, true
	}
	if h.ranges != nil {
		h.ranges.Descend(offset, func(from, to int64) bool {
			r, ok = span{from, to}, offset < to
			return false
		})
	}
	return r, ok
}

// nextRecord returns the first offset from the given one on that is not a hole.
func (h holes) nextRecord(offset int64) int64 {
	for r, ok := h.around(offset); ok; r, ok = h.around(offset) {
		offset = r.To
	}
	return offset
}

// nextHole returns the first offset from the given one on that is a hole, or math.MaxInt64.
func (h holes) nextHole(offset int64) int64 {
	if _, ok := h.around(offset); ok {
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

// between returns the unbroken ranges of records in a range of offsets.
func (h holes) between(all span) iter.Seq[span] {
	return func(yield func(span) bool) {
		for from := h.nextRecord(all.From); from < all.To; {
			to := min(h.nextHole(from), all.To)
			if !yield(span{from, to}) {
				return
			}
			from = h.nextRecord(to)
		}
	}
}

// records returns how many offsets of a range are not holes.
func (h holes) records(all span) (n int64) {
	for r := range h.between(all) {
		n += r.To - r.From
	}
	return n
}

// part is a batch, or an unbroken part of a batch that has holes, which is encoded as a batch of its own.
type part struct {
	span
	bytes []byte
}

func recordsIn(parts []part) (n int64) {
	for i := range parts {
		n += parts[i].To - parts[i].From
	}
	return n
}

// cut returns what is left of some parts. If no hole touches them, that is the same slice.
func (h holes) cut(parts []part) (left []part, err error) {
	if len(parts) == 0 || h.nextHole(parts[0].From) >= parts[len(parts)-1].To {
		return parts, nil
	}
	for _, p := range parts {
		switch {
		case h.nextHole(p.From) >= p.To:
			left = append(left, p)
		case h.nextRecord(p.From) < p.To:
			if left, err = h.split(left, p); err != nil {
				return nil, err
			}
		}
	}
	return left, nil
}

// split encodes the records between the holes of a part, and appends them to left. It verifies the part first, or
// damaged records would get a valid checksum.
func (h holes) split(left []part, p part) ([]part, error) {
	if err := batch.Verify(p.bytes, int32(p.To-p.From)); err != nil {
		return nil, err
	}
	var (
		records batch.Reader
		record  batch.Record
		builder batch.Builder
	)
	if err := records.ResetVerified(p.bytes); err != nil {
		return nil, err
	}
	offset := p.From
	for kept := range h.between(p.span) {
		builder.Reset()
		for ; offset < kept.To; offset++ {
			if _, err := records.Next(&record); err != nil {
				return nil, err
			}
			if offset >= kept.From {
				builder.Add(&record)
			}
		}
		left = append(left, part{kept, builder.Encode().Bytes})
	}
	return left, nil
}
