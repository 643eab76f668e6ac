package sequence_test

import (
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/store/sequence"
)

// model is a second implementation of the rule, written from the table of outcomes in the HTTP contract. It is as
// simple as possible: it keeps every batch, and looks up what package sequence computes.
type model struct {
	batches      []modelBatch // every batch of the producer, oldest first
	expired      bool         // since the last of them
	at           int64        // when it expired
	beforeExpiry int          // how many of them lie before an expiry
}

type modelBatch struct {
	epoch       int64
	first, last int64
	digest      sequence.Digest
	offset      int64
	at          int64
}

// window lists the batches that the contract calls remembered: the last five since the last
// expiry, but none of an epoch that was replaced twice, unless the producer has a name.
func (m *model) window(named bool) []modelBatch {
	all := m.batches[max(m.beforeExpiry, len(m.batches)-5):]
	if named {
		return all
	}
	epochs := m.epochs()
	for len(all) > 0 && len(epochs) > 1 && all[0].epoch < epochs[1].epoch {
		all = all[1:]
	}
	return all
}

// epochs returns the last batch of each epoch, newest first.
func (m *model) epochs() []modelBatch {
	var out []modelBatch
	for _, b := range slices.Backward(m.batches) {
		if len(out) == 0 || out[len(out)-1].epoch != b.epoch {
			out = append(out, b)
		}
	}
	return out
}

// current lists the remembered batches that the producer may still repeat as duplicates.
func (m *model) current(named bool) []modelBatch {
	all := m.window(named)
	for !named && len(all) > 0 && all[0].epoch != m.batches[len(m.batches)-1].epoch {
		all = all[1:]
	}
	return all
}

func (m *model) verdict(a sequence.Attempt) sequence.Verdict {
	if a.Named && a.Epoch != a.Claimed {
		return m.fenced(a)
	}

	firstOfEpoch := func() sequence.Verdict {
		if a.BaseSeq == 0 {
			return sequence.Verdict{Kind: sequence.Append}
		}
		return sequence.Verdict{Kind: sequence.OutOfOrder}
	}
	if len(m.batches) == 0 {
		return firstOfEpoch() // "a producer new to this partition with baseSeq ≠ 0" is out of order
	}

	newest := m.batches[len(m.batches)-1]
	switch {
	case a.Named: // an epoch begins where the one before ended
	case m.expired && a.Epoch <= newest.epoch:
		return sequence.Verdict{Kind: sequence.Expired}
	case a.Epoch < newest.epoch:
		return m.fenced(a)
	case a.Epoch > newest.epoch:
		return firstOfEpoch()
	}

	next := newest.last + 1
	if a.BaseSeq == next {
		return sequence.Verdict{Kind: sequence.Append, Expected: next}
	}
	if a.BaseSeq > next {
		return sequence.Verdict{Kind: sequence.OutOfOrder, Expected: next}
	}
	return m.verdictBelowNext(a, next)
}

// verdictBelowNext returns the verdict for an attempt that begins below the next expected sequence.
func (m *model) verdictBelowNext(a sequence.Attempt, next int64) sequence.Verdict {
	remembered := m.current(a.Named)
	for _, b := range remembered {
		if b.hasRangeOf(a) && b.digest == a.Digest {
			return sequence.Verdict{Kind: sequence.Duplicate, Original: b.original()}
		}
		if b.hasRangeOf(a) {
			return sequence.Verdict{Kind: sequence.Reused, Original: b.original()}
		}
	}

	belowWindow := len(remembered) > 0 && a.BaseSeq < remembered[0].first
	if belowWindow && a.LastSeq() < next && (!a.Named || m.wrote(a.Epoch, a.BaseSeq)) {
		return sequence.Verdict{Kind: sequence.Forgotten}
	}

	return sequence.Verdict{Kind: sequence.Overlap, Expected: next}
}

// wrote reports whether an epoch has stored a sequence, as far as is known after an expiry.
func (m *model) wrote(epoch, seq int64) bool {
	for _, b := range m.batches[m.beforeExpiry:] {
		if b.epoch == epoch && b.first <= seq && seq <= b.last {
			return true
		}
	}
	return false
}

// fenced follows the contract: the outcome is "applied" if this very batch is remembered, "unknown" if it lies below
// what its epoch had stored, and otherwise "not-applied". Only the ends of the last two epochs are known. An epoch of
// a named producer ended no later than the one after it.
func (m *model) fenced(a sequence.Attempt) sequence.Verdict {
	v := sequence.Verdict{Kind: sequence.Fenced}
	ends := m.epochs()
	recent := len(ends) < 2 || a.Epoch >= ends[1].epoch
	for _, b := range m.window(a.Named) {
		if recent && b.hasRangeOf(a) && b.digest == a.Digest && (b.epoch == a.Epoch || a.Named && b.epoch < a.Epoch) {
			v.Outcome, v.Original = sequence.Applied, b.original()
			return v
		}
	}

	for i, end := range ends {
		older := i == 1 && a.Epoch < end.epoch
		if older && !a.Named || (older || a.Epoch == end.epoch) && a.LastSeq() <= end.last {
			v.Outcome = sequence.Unknown
		}
		if i == 1 {
			break
		}
	}

	return v
}

func (b modelBatch) hasRangeOf(a sequence.Attempt) bool {
	return b.first == a.BaseSeq && b.last == a.LastSeq()
}

func (b modelBatch) original() sequence.Remembered {
	return sequence.Remembered{
		BaseSeq: b.first, LastSeq: b.last,
		BaseOffset: b.offset, LastOffset: b.offset + b.last - b.first,
		AppendedAt: b.at, Digest: b.digest,
	}
}

// store notes a batch. It copies the list, so that histories may branch.
func (m *model) store(a sequence.Attempt, offset, at int64) model {
	b := modelBatch{a.Epoch, a.BaseSeq, a.BaseSeq + int64(a.Count) - 1, a.Digest, offset, at}
	return model{batches: append(append([]modelBatch(nil), m.batches...), b), beforeExpiry: m.beforeExpiry}
}

func (m *model) expire(at int64) model {
	if len(m.batches) == 0 {
		return *m
	}
	return model{batches: m.batches, expired: true, at: at, beforeExpiry: len(m.batches)}
}

// diff describes how s differs from the state after the model's history, or returns "".
func (m *model) diff(s *sequence.State, named bool) string {
	at, expired := s.Expired()
	known := len(m.batches) > 0
	switch {
	case s.Exists() != known, s.Live() != (known && !m.expired), expired != m.expired, at != m.at:
		return fmt.Sprintf("exists %v, live %v, expired %v at %d", s.Exists(), s.Live(), expired, at)
	case !known:
		if *s != (sequence.State{}) {
			return "the state is not zero, although nothing is stored"
		}
		return ""
	}

	newest := m.batches[len(m.batches)-1]
	if s.Epoch() != newest.epoch || s.LastSeq() != newest.last || s.NextSeq() != newest.last+1 {
		return fmt.Sprintf("epoch %d, last sequence %d, next %d", s.Epoch(), s.LastSeq(), s.NextSeq())
	}

	want := m.current(named)
	got := s.Recent()
	if len(got) != len(want) {
		return fmt.Sprintf("%d remembered batches, want %d", len(got), len(want))
	}

	first, lastOffset, lastAt, largest := s.NextSeq(), int64(-1), int64(0), int32(0)
	for i, b := range want {
		if got[i] != b.original() || got[i].Count() != int32(b.last-b.first+1) {
			return fmt.Sprintf("remembered batch %d is %+v, not %+v", i, got[i], b.original())
		}
		first = want[0].first
		lastOffset, lastAt, largest = b.original().LastOffset, b.at, max(largest, got[i].Count())
	}
	if s.FirstSeq() != first || s.LastOffset() != lastOffset || s.LastTimestamp() != lastAt || s.LargestBatch() != largest {
		return fmt.Sprintf("first sequence %d, last offset %d, last time %d, largest batch %d",
			s.FirstSeq(), s.LastOffset(), s.LastTimestamp(), s.LargestBatch())
	}

	return ""
}

// brokenInvariant describes an invariant that s violates, whatever its history, or returns "".
func brokenInvariant(s *sequence.State) string {
	recent := s.Recent()
	if len(recent) > sequence.Window {
		return fmt.Sprintf("%d batches in the window", len(recent))
	}
	if s.Live() != (len(recent) > 0) {
		return fmt.Sprintf("live is %v with %d batches", s.Live(), len(recent))
	}

	next := s.FirstSeq()
	for _, b := range recent {
		if b.BaseSeq != next || b.LastSeq < b.BaseSeq || b.LastOffset-b.BaseOffset != b.LastSeq-b.BaseSeq {
			return fmt.Sprintf("batch %+v does not go on at %d", b, next)
		}
		next = b.LastSeq + 1
	}
	if next != s.NextSeq() {
		return fmt.Sprintf("the window ends below %d, next is %d", next, s.NextSeq())
	}

	return ""
}
