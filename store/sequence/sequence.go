package sequence

// Window is how many batches of a producer a partition remembers with their
// payload digests and offsets, as Kafka does. A client may have that many batches
// undecided, counted from the lowest undecided one (Apache Fluss issue 2826).
const Window = 5

// Max is the largest sequence, epoch and producer id: 2^53 − 1.
const Max = 1<<53 - 1

// Digest identifies the payload of a batch: the first 128 bits of the SHA-256 over
// what the client sent (package batch says over which bytes). The zero digest is a
// digest like any other.
type Digest [16]byte

// Plus returns a digest of both payloads.
func (d Digest) Plus(other Digest) Digest {
	for i := range d {
		d[i] ^= other[i]
	}
	return d
}

// Attempt is a batch that asks to be appended. Nothing here checks its ranges; whoever
// takes it from outside does, and sees to it that LastSeq is at most [Max].
type Attempt struct {
	Epoch   int64 // 0 … Max
	BaseSeq int64 // sequence of the first record, 0 … Max
	Count   int32 // records in the batch, at least 1
	Digest  Digest
	// Named says that the producer has a name: its sequences go on over epochs, and Claimed
	// is the only epoch that may write.
	Named   bool
	Claimed int64
}

// LastSeq is the sequence of the last record of the batch.
func (a Attempt) LastSeq() int64 { return a.BaseSeq + int64(a.Count) - 1 }

// Kind says what becomes of an attempt.
type Kind uint8

// The kinds of verdict. Only Append changes the log and the state.
const (
	Append     Kind = iota // in order: to be written
	Duplicate              // written before; Verdict.Original says where
	Forgotten              // written before, too long ago for its offsets to be known
	Reused                 // the sequences of a remembered batch with another payload
	Overlap                // covers stored sequences without being a stored batch
	OutOfOrder             // ahead of the expected sequence
	Fenced                 // from an epoch that a newer one has replaced
	Expired                // the producer's state has expired; a higher epoch may go on
)

var kindNames = [...]string{
	"append", "duplicate", "forgotten", "reused", "overlap", "out-of-order", "fenced", "expired",
}

// String names the kind in lower case.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "unknown"
}

// Verdict is the answer to an [Attempt].
type Verdict struct {
	Kind Kind
	// Expected is the only base sequence that the attempt's epoch could append
	// with: 0 for an epoch that would start anew, else the next sequence. It is set
	// for Append, OutOfOrder and Overlap.
	Expected int64
	// Original is the remembered batch that the attempt repeats (Duplicate) or
	// collides with (Reused), or that was stored before the epoch was replaced (Fenced,
	// with Outcome Applied).
	Original Remembered
	// Outcome says what became of a batch whose epoch has been replaced. All other refused
	// batches have not been stored.
	Outcome Outcome
}

// Outcome is what an earlier try of a refused batch came to.
type Outcome uint8

// The outcomes.
const (
	NotApplied Outcome = iota
	Applied
	Unknown // too long ago to be known
)

// Check decides what becomes of a in state s. The package comment holds the table.
func Check(s *State, a Attempt) Verdict {
	switch {
	case a.Named && a.Epoch != a.Claimed:
		return s.fencedVerdict(a)
	case !s.Exists():
		return checkBaseSequence(a, 0)
	case a.Named:
	case s.expired && a.Epoch <= s.epoch:
		return Verdict{Kind: Expired}
	case a.Epoch < s.epoch:
		return s.fencedVerdict(a)
	case a.Epoch > s.epoch:
		return checkBaseSequence(a, 0)
	}
	if a.BaseSeq >= s.nextSeq {
		return checkBaseSequence(a, s.nextSeq)
	}
	return s.checkDuplicate(a)
}

// checkBaseSequence appends the attempt if it begins exactly at expected.
func checkBaseSequence(a Attempt, expected int64) Verdict {
	if a.BaseSeq != expected {
		return Verdict{Kind: OutOfOrder, Expected: expected}
	}
	return Verdict{Kind: Append, Expected: expected}
}

// checkDuplicate judges an attempt of the current epoch that begins below next.
func (s *State) checkDuplicate(a Attempt) Verdict {
	if a.LastSeq() >= s.nextSeq {
		return Verdict{Kind: Overlap, Expected: s.nextSeq}
	}
	b, found, first := s.findRecentBatch(int(s.numPrevEpochBatches), int(s.numBatches), s.nextSeq, a)
	switch {
	case found && b.Digest == a.Digest:
		return Verdict{Kind: Duplicate, Original: b}
	case found:
		return Verdict{Kind: Reused, Original: b}
	case a.BaseSeq < first && a.BaseSeq >= s.firstSeqOfEpoch(a):
		return Verdict{Kind: Forgotten}
	}
	return Verdict{Kind: Overlap, Expected: s.nextSeq}
}

// firstSeqOfEpoch is the first sequence that the attempt's epoch has written itself.
func (s *State) firstSeqOfEpoch(a Attempt) int64 {
	switch {
	case !a.Named:
		return 0
	case a.Epoch != s.epoch:
		return s.nextSeq // it has written nothing yet
	}
	return s.prevEpochNextSeq
}

// findRecentBatch looks for the remembered batch with the attempt's range among those from index from
// to below to, the last of which ends below next. It also returns the base sequence of the
// first of them.
func (s *State) findRecentBatch(from, to int, next int64, a Attempt) (b Remembered, found bool, first int64) {
	for i := to - 1; i >= from; i-- {
		next -= int64(s.recordCounts[i])
		if next == a.BaseSeq && s.recordCounts[i] == a.Count {
			b, found = s.recentBatchAt(i, next), true
		}
	}
	return b, found, next
}

// fencedVerdict refuses an attempt whose epoch has been replaced, and says whether that epoch had
// stored the batch.
func (s *State) fencedVerdict(a Attempt) Verdict {
	v := Verdict{Kind: Fenced}
	if !s.exists {
		return v
	}
	// The batches of a successor do not count, even if they look the same.
	var to int
	var next int64
	switch {
	case !a.Named && a.Epoch == s.prevEpoch:
		to, next = int(s.numPrevEpochBatches), s.prevEpochNextSeq
	case a.Named && (a.Epoch >= s.epoch || a.Epoch >= s.prevEpoch && a.LastSeq() < s.prevEpochNextSeq):
		to, next = int(s.numBatches), s.nextSeq // its window goes on over epochs
	}
	if b, found, _ := s.findRecentBatch(0, to, next, a); found && b.Digest == a.Digest {
		v.Outcome, v.Original = Applied, b
	} else if a.LastSeq() < s.nextSeqOfFencedEpoch(a) {
		v.Outcome = Unknown
	}
	return v
}

// nextSeqOfFencedEpoch is the next sequence of the attempt's epoch when it was replaced, or above that
// if it is no longer known.
func (s *State) nextSeqOfFencedEpoch(a Attempt) int64 {
	switch {
	case a.Epoch == s.epoch: // its successor, who claimed the name, has written nothing yet
		return s.nextSeq
	case a.Epoch > s.prevEpoch:
		return 0 // it has written nothing here
	case a.Epoch < s.prevEpoch && !a.Named:
		return Max + 1 // nothing is known of it
	}
	return s.prevEpochNextSeq
}
