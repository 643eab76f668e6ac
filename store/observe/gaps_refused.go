package observe

import "github.com/oncelog/oncelog/store"

// The batches that were refused because of a gap are still missing when the gap has been filled. They are tracked as a
// second gap, with AwaitsResend set, until they are stored. That gap raises a finding, but is not counted again.
//
// If the producer stores a batch of a higher epoch instead, the gap is superseded. It then raises no alarm, because
// healthy producers renumber their batches in that way, but it stays as a report of records that may be missing.

// addRefusedBatch extends the refused sequences by a batch. A higher epoch voids the earlier refusals, because the
// producer has numbered its records anew.
func (g *openGap) addRefusedBatch(a *store.Append, r *store.RefusedAppend) {
	if r.Producer.Epoch > g.Producer.Epoch || r.LastSeq() >= g.RefusedEnd {
		g.RefusedEnd, g.LastRefused = r.LastSeq()+1, g.identifyRecord(a, int64(r.Count)-1)
	}
	g.RefusedAppend = *r
	g.Times++
}

// inheritRefusedBatches makes a new gap include the refused sequences of an earlier one, which may be nil.
func (g *openGap) inheritRefusedBatches(earlier *openGap) {
	if earlier != nil && earlier.Producer.Epoch == g.Producer.Epoch && earlier.RefusedEnd > g.RefusedEnd {
		g.RefusedEnd, g.LastRefused = earlier.RefusedEnd, earlier.LastRefused
	}
}

// remainder returns the gap that the refused batches leave after g was closed at nextSeq, or nil if they leave none.
func (g *openGap) remainder(epoch, nextSeq int64) *openGap {
	if epoch > g.Producer.Epoch || nextSeq >= g.RefusedEnd {
		return nil
	}

	rest := &openGap{Trouble: g.Trouble, End: g.RefusedEnd, LastRefused: g.LastRefused, Hidden: g.Hidden, isNamed: g.isNamed}
	rest.ExpectedSeq, rest.AwaitsResend = nextSeq, true
	rest.Over, rest.Continued, rest.Abandoned = false, false, false
	return rest
}

// advanceResend is [openGap.advance] for a gap that awaits a resend.
func (g *openGap) advanceResend(epoch, nextSeq int64) (hasChanged bool) {
	isNewEpoch := epoch > g.Producer.Epoch
	continuesSequences := !isNewEpoch || g.isNamed && !g.Renumbered

	switch {
	case epoch < g.Producer.Epoch:
		return false
	case continuesSequences && nextSeq >= g.End:
		g.Over = true
	case isNewEpoch:
		hasChanged = !g.Continued || g.Hidden
		if continuesSequences && g.resumeAt(nextSeq) {
			hasChanged = true
		}
		g.Continued, g.Hidden = true, false
		return hasChanged
	case nextSeq > g.ExpectedSeq:
		g.ExpectedSeq = nextSeq
	default:
		return false
	}
	return true
}

// dropSupersededBefore keeps a producer's superseded gaps from using up its space for gaps, which those that raise an
// alarm need. The caller must hold e.mu.
func (e *Engine) dropSupersededBefore(newest *openGap) {
	for _, g := range e.gaps.byProducer[newest.key()] {
		if g == newest {
			return
		}
		if g.IsSuperseded() {
			e.dropGap(g)
		}
	}
}
