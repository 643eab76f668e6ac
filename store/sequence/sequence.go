package sequence

// Window is the number of recent batches per producer whose offsets and payload digests a partition keeps for
// deduplication. Kafka keeps five too. A client may have this many batches in flight, counted from its oldest
// unacknowledged batch (Apache Fluss issue 2826).
const Window = 5

// Max is the largest valid sequence, epoch and producer ID: 2^53 − 1.
const Max = 1<<53 - 1

// Digest identifies the payload of a batch. It is the first 128 bits of the SHA-256 of the data that the client
// sent; package batch defines exactly which bytes are hashed. The zero digest has no special meaning in this
// package.
type Digest [16]byte

// Plus combines two digests with XOR into one that depends on both payloads.
func (d Digest) Plus(other Digest) Digest {
	for i := range d {
		d[i] ^= other[i]
	}
	return d
}

// Attempt describes an incoming batch for the sequence check. This package does not validate the fields. The
// caller must check the ranges of values that come from a client, and that LastSeq is at most [Max].
type Attempt struct {
	Epoch   int64 // producer epoch, from 0 to Max
	BaseSeq int64 // sequence number of the batch's first record, from 0 to Max
	Count   int32 // number of records in the batch, at least 1
	Digest  Digest
	// Named is true if the producer has a persistent name, similar to Kafka's transactional ID. Its sequence
	// numbers then continue across epochs.
	Named bool
	// Claimed is the current epoch of a named producer. Batches with any other epoch are fenced.
	Claimed int64
}

// LastSeq returns the sequence number of the batch's last record.
func (a Attempt) LastSeq() int64 { return a.BaseSeq + int64(a.Count) - 1 }

// Kind classifies the result of the sequence check: append the batch, treat it as a duplicate, or reject it for
// a specific reason.
type Kind uint8

// These are the possible results of the sequence check. Only Append leads to a change of the log and the
// producer state.
const (
	// Append means that the batch starts at the expected sequence and should be written.
	Append Kind = iota
	// Duplicate means that the batch is a retry of one of the producer's last five batches. Verdict.Original
	// holds the offsets at which it was stored.
	Duplicate
	// Forgotten means that the batch is a duplicate, but is older than the producer's last five batches, so its
	// original offsets are no longer known.
	Forgotten
	// Reused means that the batch has the same sequence range as a recently stored batch, but a different
	// payload.
	Reused
	// Overlap means that the batch includes sequence numbers that are already stored, but cannot be a retry of
	// a stored batch.
	Overlap
	// OutOfOrder means that the batch starts beyond the expected sequence, which would leave a gap.
	OutOfOrder
	// Fenced means that a newer producer epoch has replaced the batch's epoch.
	Fenced
	// Expired means that the producer's state has expired. The producer can continue with a higher epoch,
	// starting at sequence 0.
	Expired
)

var kindNames = [...]string{
	"append", "duplicate", "forgotten", "reused", "overlap", "out-of-order", "fenced", "expired",
}

// String returns the name of the kind in lower case, such as "out-of-order".
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "unknown"
}

// Verdict is the result of running the sequence check, [Check], on an incoming batch.
type Verdict struct {
	Kind Kind
	// Expected is the base sequence that the partition would have accepted: the producer's next sequence, or 0
	// if the batch starts a new epoch in which numbering restarts. It is set for Append, OutOfOrder and
	// Overlap.
	Expected int64
	// Original is the stored batch that has the same sequence range as the incoming one. It is set for
	// Duplicate and Reused, and for Fenced if Outcome is Applied.
	Original Remembered
	// Outcome reports, for a Fenced batch, whether an earlier send of the batch was stored before its epoch was
	// replaced. For every other Kind it is NotApplied, the zero value.
	Outcome Outcome
}

// Outcome says whether an earlier send of a rejected batch was stored.
type Outcome uint8

// An earlier send of a rejected batch was either not stored (NotApplied), stored (Applied), or possibly stored
// (Unknown).
const (
	NotApplied Outcome = iota
	Applied
	Unknown // the batch is too old for the producer state to show whether it was stored
)

// Check validates the epoch and sequence of batch a against the producer state s, and decides whether the batch
// is new, a duplicate, or must be rejected. It does not modify s. The package comment lists all rules.
func Check(s *State, a Attempt) Verdict {
	switch {
	case a.Named && a.Epoch != a.Claimed:
		return s.rejectFencedBatch(a)
	case !s.Exists():
		return checkBaseSequence(a, 0)
	case a.Named:
	case s.expired && a.Epoch <= s.epoch:
		return Verdict{Kind: Expired}
	case a.Epoch < s.epoch:
		return s.rejectFencedBatch(a)
	case a.Epoch > s.epoch:
		return checkBaseSequence(a, 0)
	}

	if a.BaseSeq >= s.nextSeq {
		return checkBaseSequence(a, s.nextSeq)
	}
	return s.checkDuplicate(a)
}

// checkBaseSequence returns Append if the batch starts exactly at the expected sequence, and OutOfOrder
// otherwise.
func checkBaseSequence(a Attempt, expected int64) Verdict {
	if a.BaseSeq != expected {
		return Verdict{Kind: OutOfOrder, Expected: expected}
	}
	return Verdict{Kind: Append, Expected: expected}
}

// checkDuplicate classifies a batch of the current epoch that starts below the next expected sequence. Such a
// batch is either a retry (Duplicate, Forgotten) or a conflict with stored records (Reused, Overlap).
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

// firstSeqOfEpoch returns the sequence number at which the batch's epoch started writing. That is 0 unless the
// producer has a persistent name, in which case its sequences continue across epochs.
func (s *State) firstSeqOfEpoch(a Attempt) int64 {
	switch {
	case !a.Named:
		return 0
	case a.Epoch != s.epoch:
		return s.nextSeq // the batch's epoch has not written to this partition yet
	}
	return s.prevEpochNextSeq
}

// findRecentBatch searches the producer's recent batches in [fromIndex, toIndex) for one with the same sequence
// range as a. The searched batches cover the sequences [oldestSeq, nextSeq). The caller supplies nextSeq,
// because the state stores only each batch's record count.
func (s *State) findRecentBatch(
	fromIndex, toIndex int, nextSeq int64, a Attempt,
) (b Remembered, found bool, oldestSeq int64) {
	for i := toIndex - 1; i >= fromIndex; i-- {
		nextSeq -= int64(s.recordCounts[i])
		if nextSeq == a.BaseSeq && s.recordCounts[i] == a.Count {
			b, found = s.recentBatchAt(i, nextSeq), true
		}
	}
	return b, found, nextSeq
}

// rejectFencedBatch builds the rejection for a batch whose epoch has been replaced. The verdict's Outcome tells the
// producer whether the batch was stored before it was fenced.
func (s *State) rejectFencedBatch(a Attempt) Verdict {
	v := Verdict{Kind: Fenced}
	if !s.exists {
		return v
	}

	// Search only the recent batches that the fenced epoch can have written. A batch from a newer epoch must
	// not count as a match, even if its sequences and payload are identical.
	var to int
	var next int64
	switch {
	case !a.Named && a.Epoch == s.prevEpoch:
		to, next = int(s.numPrevEpochBatches), s.prevEpochNextSeq
	case a.Named && (a.Epoch >= s.epoch || a.Epoch >= s.prevEpoch && a.LastSeq() < s.prevEpochNextSeq):
		// With a persistent name, sequences continue across epochs, so search all batches.
		to, next = int(s.numBatches), s.nextSeq
	}

	if b, found, _ := s.findRecentBatch(0, to, next, a); found && b.Digest == a.Digest {
		v.Outcome, v.Original = Applied, b
	} else if a.LastSeq() < s.nextSeqOfFencedEpoch(a) {
		v.Outcome = Unknown
	}
	return v
}

// nextSeqOfFencedEpoch returns how far the batch's epoch got before it was fenced: all sequence numbers that it
// stored are below the result. If the exact value is no longer known, it returns an upper bound.
func (s *State) nextSeqOfFencedEpoch(a Attempt) int64 {
	switch {
	case a.Epoch == s.epoch:
		// A newer producer instance has fenced this epoch but has not written to this partition yet, so the
		// state still describes the fenced epoch.
		return s.nextSeq
	case a.Epoch > s.prevEpoch:
		return 0 // the fenced epoch never wrote to this partition
	case a.Epoch < s.prevEpoch && !a.Named:
		return Max + 1 // the epoch is too old to be tracked, so it may have stored any sequence
	}
	return s.prevEpochNextSeq
}
