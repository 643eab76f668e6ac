package position

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// The number of ranges that a [Past] keeps. Each commit writes all of them again.
const (
	// PastRanges is the usual limit.
	PastRanges = 1000
	// FewPastRanges is for Kafka, whose metadata has little room beside the done offsets, and for when memory is short.
	FewPastRanges = 10
)

// Past is a [store.Past] as a member of stored JSON. Older releases did not write it, so the zero value remembers nothing.
type Past struct {
	Kept    bool   `json:"kept"`
	Handled Stored `json:"handled,omitzero"`
	From    int64  `json:"from,omitzero"`
}

// NewPast returns the past of a new consumer, which has skipped all records before its start.
func NewPast() Past { return Past{Kept: true} }

// Shown returns the past as engines describe it.
func (p Past) Shown() store.Past {
	return store.Past{Kept: p.Kept, Handled: p.Handled.Set, From: p.From}
}

// After returns the past after a commit to a position, with at most maxRanges ranges. earliest is where the partition
// begins.
func (p Past) After(at Position, c *store.PositionCommit, earliest int64, maxRanges int) Past {
	if !p.Kept {
		p = Past{Kept: true, From: at.Next}
	}
	p.Handled.Set = p.Handled.Union(at.offsetsToRecordAsHandled(c, earliest))
	if extra := p.Handled.Len() - maxRanges; extra > 0 {
		for r := range p.Handled.Ranges() {
			if extra--; extra == 0 {
				p.From, p.Handled.Set = max(p.From, r.Last+1), p.Handled.From(r.Last+1)
				break
			}
		}
	}
	return p
}

// offsetsToRecordAsHandled returns the processed offsets that the position no longer has as done after a commit, because it passes or
// clears them.
func (p Position) offsetsToRecordAsHandled(c *store.PositionCommit, earliest int64) offsets.Set {
	if p.commitClearsDoneOffsets(c) {
		return p.Done
	}
	done := p.Done.Below(c.NextOffset).Union(c.Done.From(p.Next).Below(c.NextOffset))
	if c.Generation == 0 && !c.Handled {
		return done
	}
	return done.Union(offsets.Of(offsets.Range{First: max(p.Next, earliest), Last: c.NextOffset - 1}))
}
