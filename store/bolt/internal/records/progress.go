package records

import (
	"cmp"
	"math"
	"slices"
)

// maxProgressRanges bounds the size of a Progress, which is saved with each checkpoint that changes it.
const maxProgressRanges = 64

// Progress records which of a partition's batches need no compression, because they are packed already or do not
// compress. Online compaction works upwards from the oldest batch, while checkpoints pack new ones, so there can be
// uncompressed gaps. Forgetting a range is harmless: compaction then reads it, and finds the packs.
type Progress struct {
	Below  int64  `json:"packed"`                 // all batches below this offset are done
	Ranges []Span `json:"packedRanges,omitempty"` // the finished ranges above it, in order
}

// MarkBelow records that all batches below offset are done.
func (p *Progress) MarkBelow(offset int64) {
	p.Below = p.NextGap(offset).From
	p.Ranges = slices.DeleteFunc(p.Ranges, func(r Span) bool { return r.To <= p.Below })
}

// MarkNewest records that a range is done. It must lie above all earlier ones.
func (p *Progress) MarkNewest(done Span) {
	last := len(p.Ranges) - 1
	switch {
	case done.From <= p.Below:
		p.MarkBelow(done.To)
	case last >= 0 && p.Ranges[last].To == done.From:
		p.Ranges[last].To = done.To
	default:
		p.makeRoom()
		p.Ranges = append(p.Ranges, done)
	}
}

// makeRoom forgets the shortest range if there is no room for another.
func (p *Progress) makeRoom() {
	if len(p.Ranges) < maxProgressRanges {
		return
	}

	shortest := slices.MinFunc(p.Ranges, func(a, b Span) int { return cmp.Compare(a.To-a.From, b.To-b.From) })
	p.Ranges = slices.DeleteFunc(p.Ranges, func(r Span) bool { return r == shortest })
}

// NextGap returns the first range at or above offset that is not done. The last one ends at math.MaxInt64.
func (p *Progress) NextGap(offset int64) Span {
	offset = max(offset, p.Below)
	for _, r := range p.Ranges {
		if r.From > offset {
			return Span{From: offset, To: r.From}
		}
		offset = max(offset, r.To)
	}
	return Span{From: offset, To: math.MaxInt64}
}

// End returns the offset from which no batch is done.
func (p *Progress) End() int64 {
	if n := len(p.Ranges); n > 0 {
		return p.Ranges[n-1].To
	}
	return p.Below
}
