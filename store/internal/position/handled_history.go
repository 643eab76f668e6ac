package position

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// A consumer's history of processed offsets ([Past]) is stored as offset ranges. These constants limit the
// number of ranges, because every commit rewrites all of them.
const (
	// PastRanges is the default limit on the number of ranges in a consumer's history of processed offsets.
	PastRanges = 1000
	// FewPastRanges is a reduced limit on the number of ranges in a consumer's history of processed offsets.
	// The embedded engine uses it when memory is low. The Kafka engine always does, because the history must
	// share the small metadata field of a Kafka offset commit with other data.
	FewPastRanges = 10
)

// Past records which offsets a consumer has processed, as opposed to skipped by a seek. It is the stored JSON
// form of [store.Past]. Older releases did not write it, so the zero value means that no history is known.
type Past struct {
	Kept    bool   `json:"kept"`
	Handled Stored `json:"handled,omitzero"`
	From    int64  `json:"from,omitzero"`
}

// NewPast returns the history of a new consumer, which has processed no offsets yet. All records before the
// consumer's start offset count as skipped.
func NewPast() Past { return Past{Kept: true} }

// Shown converts the history of processed offsets from its stored form to the [store.Past] that engines return
// to callers.
func (p Past) Shown() store.Past {
	return store.Past{Kept: p.Kept, Handled: p.Handled.Set, From: p.From}
}

// After returns the history of processed offsets, updated for the offset commit c. at is the consumer's
// position before the commit, and earliest is the partition's log start offset. If the history exceeds
// maxRanges ranges, the lowest are dropped.
func (p Past) After(at Position, c *store.PositionCommit, earliest int64, maxRanges int) Past {
	if !p.Kept {
		p = Past{Kept: true, From: at.Next}
	}
	p.Handled.Set = p.Handled.Union(at.offsetsToAddToHistory(c, earliest))

	if extra := p.Handled.Len() - maxRanges; extra > 0 {
		for r := range p.Handled.Ranges() {
			if extra--; extra == 0 {
				p.From = max(p.From, r.Last+1)
				p.Handled.Set = p.Handled.From(r.Last + 1)
				break
			}
		}
	}
	return p
}

// offsetsToAddToHistory returns the offsets that commit c adds to the consumer's history of processed
// offsets:
//   - A normal commit adds the offsets that it moves past.
//   - A forward seek adds only the passed offsets that were already completed out of order.
//   - A rewind adds all offsets completed out of order, because the position is about to forget them.
func (p Position) offsetsToAddToHistory(c *store.PositionCommit, earliest int64) offsets.Set {
	if p.isRedeliveryRequest(c) {
		return p.Done
	}
	done := p.Done.Below(c.NextOffset).Union(c.Done.From(p.Next).Below(c.NextOffset))
	if c.Generation == 0 && !c.Handled {
		return done
	}
	return done.Union(offsets.Of(offsets.Range{First: max(p.Next, earliest), Last: c.NextOffset - 1}))
}
