package observe

import "github.com/oncelog/oncelog/store"

// The batches that were refused because of a gap are still missing when the gap has been filled. They are tracked as a
// second gap, with AwaitsResend set, until they are stored or the producer stores a batch of a higher epoch. That gap
// raises a finding, but is not counted again.

// refusedEndAfter returns what RefusedEnd becomes with a further refusal. A higher epoch voids the earlier refusals,
// because the producer has numbered its records anew.
func (g *openGap) refusedEndAfter(r *store.RefusedAppend) int64 {
	if g == nil || r.Producer.Epoch > g.Producer.Epoch {
		return r.LastSeq() + 1
	}
	return max(g.RefusedEnd, r.LastSeq()+1)
}

// remainder returns the gap that the refused batches leave after g was closed at nextSeq, or nil if they leave none.
func (g *openGap) remainder(epoch, nextSeq int64) *openGap {
	if epoch > g.Producer.Epoch || nextSeq >= g.RefusedEnd {
		return nil
	}

	rest := &openGap{Trouble: g.Trouble, End: g.RefusedEnd, Hidden: g.Hidden, isNamed: g.isNamed}
	rest.ExpectedSeq, rest.AwaitsResend = nextSeq, true
	rest.Over, rest.Continued, rest.Abandoned = false, false, false
	return rest
}

// advanceResend is [openGap.advance] for a gap that awaits a resend.
func (g *openGap) advanceResend(epoch, nextSeq int64) (hasChanged bool) {
	switch {
	case epoch < g.Producer.Epoch:
		return false
	case epoch > g.Producer.Epoch, nextSeq >= g.End:
		g.Over = true
	case nextSeq > g.ExpectedSeq:
		g.ExpectedSeq = nextSeq
	default:
		return false
	}
	return true
}
