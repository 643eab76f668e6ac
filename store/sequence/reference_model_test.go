package sequence_test

import (
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/store/sequence"
)

// twin is the rule once more, written from the table of outcomes in the HTTP contract
// and kept as dumb as can be: it forgets nothing, so it looks things up where package
// sequence reckons.
type twin struct {
	stored  []stored // every batch of the producer, oldest first
	expired bool     // since the last of them
	at      int64    // when it expired
	lost    int      // how many of them lie before an expiry
}

type stored struct {
	epoch       int64
	first, last int64
	digest      sequence.Digest
	offset      int64
	at          int64
}

// window lists the batches that the contract calls remembered: the last five since the last
// expiry, but none of an epoch that was replaced twice, unless the producer has a name.
func (w *twin) window(named bool) []stored {
	all := w.stored[max(w.lost, len(w.stored)-5):]
	if named {
		return all
	}
	epochs := w.epochs()
	for len(all) > 0 && len(epochs) > 1 && all[0].epoch < epochs[1].epoch {
		all = all[1:]
	}
	return all
}

// epochs gives the last batch of each epoch, newest first.
func (w *twin) epochs() []stored {
	var out []stored
	for _, b := range slices.Backward(w.stored) {
		if len(out) == 0 || out[len(out)-1].epoch != b.epoch {
			out = append(out, b)
		}
	}
	return out
}

// current lists the remembered batches that the producer may still repeat as duplicates.
func (w *twin) current(named bool) []stored {
	all := w.window(named)
	for !named && len(all) > 0 && all[0].epoch != w.stored[len(w.stored)-1].epoch {
		all = all[1:]
	}
	return all
}

func (w *twin) judge(a sequence.Attempt) sequence.Verdict {
	if a.Named && a.Epoch != a.Claimed {
		return w.fenced(a)
	}

	anew := func() sequence.Verdict {
		if a.BaseSeq == 0 {
			return sequence.Verdict{Kind: sequence.Append}
		}
		return sequence.Verdict{Kind: sequence.OutOfOrder}
	}
	if len(w.stored) == 0 {
		return anew() // "a producer new to this partition with baseSeq ≠ 0" is out of order
	}

	newest := w.stored[len(w.stored)-1]
	switch {
	case a.Named: // an epoch begins where the one before ended
	case w.expired && a.Epoch <= newest.epoch:
		return sequence.Verdict{Kind: sequence.Expired}
	case a.Epoch < newest.epoch:
		return w.fenced(a)
	case a.Epoch > newest.epoch:
		return anew()
	}

	next := newest.last + 1
	if a.BaseSeq == next {
		return sequence.Verdict{Kind: sequence.Append, Expected: next}
	}
	if a.BaseSeq > next {
		return sequence.Verdict{Kind: sequence.OutOfOrder, Expected: next}
	}
	return w.below(a, next)
}

// below judges an attempt that begins below what is expected next.
func (w *twin) below(a sequence.Attempt, next int64) sequence.Verdict {
	remembered := w.current(a.Named)
	for _, b := range remembered {
		if b.is(a) && b.digest == a.Digest {
			return sequence.Verdict{Kind: sequence.Duplicate, Original: b.original()}
		}
		if b.is(a) {
			return sequence.Verdict{Kind: sequence.Reused, Original: b.original()}
		}
	}
	if len(remembered) > 0 && a.BaseSeq < remembered[0].first && a.LastSeq() < next && (!a.Named || w.wrote(a.Epoch, a.BaseSeq)) {
		return sequence.Verdict{Kind: sequence.Forgotten}
	}

	return sequence.Verdict{Kind: sequence.Overlap, Expected: next}
}

// wrote reports whether an epoch has stored a sequence, as far as is known after an expiry.
func (w *twin) wrote(epoch, seq int64) bool {
	for _, b := range w.stored[w.lost:] {
		if b.epoch == epoch && b.first <= seq && seq <= b.last {
			return true
		}
	}
	return false
}

// fenced is the contract's row: "applied" if this very batch is remembered, "unknown" if it
// lies below what that epoch had stored, else "not-applied". How far an epoch had come is
// known of the last two; that of a name came no further than the one after it.
func (w *twin) fenced(a sequence.Attempt) sequence.Verdict {
	v := sequence.Verdict{Kind: sequence.Fenced}
	ends := w.epochs()
	recent := len(ends) < 2 || a.Epoch >= ends[1].epoch
	for _, b := range w.window(a.Named) {
		if recent && b.is(a) && b.digest == a.Digest && (b.epoch == a.Epoch || a.Named && b.epoch < a.Epoch) {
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

func (b stored) is(a sequence.Attempt) bool { return b.first == a.BaseSeq && b.last == a.LastSeq() }

func (b stored) original() sequence.Remembered {
	return sequence.Remembered{
		BaseSeq: b.first, LastSeq: b.last,
		BaseOffset: b.offset, LastOffset: b.offset + b.last - b.first,
		AppendedAt: b.at, Digest: b.digest,
	}
}

// store notes a batch. It copies the list, so that histories may branch.
func (w *twin) store(a sequence.Attempt, offset, at int64) twin {
	b := stored{a.Epoch, a.BaseSeq, a.BaseSeq + int64(a.Count) - 1, a.Digest, offset, at}
	return twin{stored: append(append([]stored(nil), w.stored...), b), lost: w.lost}
}

func (w *twin) expire(at int64) twin {
	if len(w.stored) == 0 {
		return *w
	}
	return twin{stored: w.stored, expired: true, at: at, lost: len(w.stored)}
}

// differs says in what s is not the state after the twin's history, "" for nothing.
func (w *twin) differs(s *sequence.State, named bool) string {
	at, expired := s.Expired()
	known := len(w.stored) > 0
	switch {
	case s.Exists() != known, s.Live() != (known && !w.expired), expired != w.expired, at != w.at:
		return fmt.Sprintf("exists %v, live %v, expired %v at %d", s.Exists(), s.Live(), expired, at)
	case !known:
		if *s != (sequence.State{}) {
			return "a state of nothing that is not zero"
		}
		return ""
	}

	newest := w.stored[len(w.stored)-1]
	if s.Epoch() != newest.epoch || s.LastSeq() != newest.last || s.NextSeq() != newest.last+1 {
		return fmt.Sprintf("epoch %d, last sequence %d, next %d", s.Epoch(), s.LastSeq(), s.NextSeq())
	}

	want := w.current(named)
	got := s.Recent()
	if len(got) != len(want) {
		return fmt.Sprintf("%d remembered batches, not %d", len(got), len(want))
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

// invariant says what is wrong with a state whatever its history, "" for nothing.
func invariant(s *sequence.State) string {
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
