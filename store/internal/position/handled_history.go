package position

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// These constants limit the number of offset ranges in a consumer's handled-offset history ([Past]), because
// every commit rewrites all of the ranges.
const (
	// PastRanges is the default limit on the number of ranges in a consumer's handled-offset history.
	PastRanges = 1000
	// FewPastRanges is a reduced limit on the ranges in a consumer's handled-offset history. It applies when
	// memory is low, and on Kafka, whose small offset metadata must also hold the offsets completed out of
	// order.
	FewPastRanges = 10
)

// Past is a consumer's handled-offset history, which tells processed offsets from skipped ones. It is the
// stored JSON form of [store.Past]. Older releases did not write it, so the zero value means that no history is
// known.
type Past struct {
	Kept    bool   `json:"kept"`
	Handled Stored `json:"handled,omitzero"`
	From    int64  `json:"from,omitzero"`
}

// NewPast returns the empty handled-offset history of a new consumer. All records before the consumer's start
// offset count as skipped.
func NewPast() Past { return Past{Kept: true} }

// Shown converts the stored history to the [store.Past] that engines return to callers.
func (p Past) Shown() store.Past {
	return store.Past{Kept: p.Kept, Handled: p.Handled.Set, From: p.From}
}

// After returns the handled-offset history after commit c is applied to the position at. If the history exceeds
// maxRanges ranges, the lowest are dropped. earliest is the partition's log start offset.
func (p Past) After(at Position, c *store.PositionCommit, earliest int64, maxRanges int) Past {
	if !p.Kept {
		p = Past{Kept: true, From: at.Next}
	}
	p.Handled.Set = p.Handled.Union(at.offsetsToRecordAsProcessed(c, earliest))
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

// offsetsToRecordAsProcessed returns the processed offsets that commit c moves past or clears from p.Done, and
// that the handled-offset history must therefore remember. Offsets that a seek merely skips are not included.
func (p Position) offsetsToRecordAsProcessed(c *store.PositionCommit, earliest int64) offsets.Set {
	if p.commitClearsCompletedOffsets(c) {
		return p.Done
	}
	done := p.Done.Below(c.NextOffset).Union(c.Done.From(p.Next).Below(c.NextOffset))
	if c.Generation == 0 && !c.Handled {
		return done
	}
	return done.Union(offsets.Of(offsets.Range{First: max(p.Next, earliest), Last: c.NextOffset - 1}))
}
