package sequence

// State is what a partition knows of one producer. The zero value knows nothing.
// States are values: compare them with ==, copy them freely.
//
// A partition may know a million producers, so the window is kept as arrays: a slice of
// structs would be padded, a slice would need memory of its own. Of the batches of an
// epoch, oldest first, no base sequences are kept: sequences are contiguous, so they
// follow from next and the counts.
type State struct {
	epoch               int64
	nextSeq             int64          // the sequence expected next; the window ends just below it
	prevEpoch           int64          // the epoch before, −1 if there was none
	prevEpochNextSeq    int64          // the sequence that it had come to
	baseOffsets         [Window]int64  // base offsets
	timestamps          [Window]int64  // arrivals; of a tombstone the first is when it expired (ms)
	digests             [Window]Digest // of the payloads
	recordCounts        [Window]int32  // records
	numBatches          uint8          // batches in the window
	numPrevEpochBatches uint8          // of them, those of the prior epoch, which come first
	exists              bool
	expired             bool // a tombstone: the epochs, the sequences and the time are all that is left
}

// Reached is the state of a producer of which nothing is known but how far it has come: a
// live one without a window.
func Reached(epoch, next int64) State {
	return State{exists: true, epoch: epoch, nextSeq: next, prevEpoch: epoch - 1, prevEpochNextSeq: Max + 1}
}

// Remembered is a batch in the window of a [State].
type Remembered struct {
	BaseSeq    int64
	LastSeq    int64
	BaseOffset int64
	LastOffset int64
	AppendedAt int64 // arrival, milliseconds since 1970
	Digest     Digest
}

// Count is the number of records of the batch.
func (r Remembered) Count() int32 { return int32(r.LastSeq - r.BaseSeq + 1) }

// recentBatchAt is the i-th batch of the window, which begins at baseSeq.
func (s *State) recentBatchAt(i int, baseSeq int64) Remembered {
	count := int64(s.recordCounts[i])
	return Remembered{
		BaseSeq:    baseSeq,
		LastSeq:    baseSeq + count - 1,
		BaseOffset: s.baseOffsets[i],
		LastOffset: s.baseOffsets[i] + count - 1,
		AppendedAt: s.timestamps[i],
		Digest:     s.digests[i],
	}
}

// Exists reports whether anything is known of the producer, be it a tombstone.
func (s *State) Exists() bool { return s.exists }

// Live reports whether the producer is known and not expired.
func (s *State) Live() bool { return s.exists && !s.expired }

// Expired reports whether the state is a tombstone, and since when (milliseconds
// since 1970).
func (s *State) Expired() (at int64, ok bool) {
	if !s.expired {
		return 0, false
	}
	return s.timestamps[0], true
}

// Epoch is the producer's current epoch, or the last one of a tombstone.
func (s *State) Epoch() int64 { return s.epoch }

// NextSeq is the sequence that the current epoch must go on with.
func (s *State) NextSeq() int64 { return s.nextSeq }

// LastSeq is the last stored sequence of the current epoch, −1 when nothing is known.
func (s *State) LastSeq() int64 { return s.nextSeq - 1 }

// FirstSeq is the base sequence of the oldest remembered batch, NextSeq when there
// is none.
func (s *State) FirstSeq() int64 {
	first := s.nextSeq
	for _, n := range s.recordCounts[s.numPrevEpochBatches:s.numBatches] {
		first -= int64(n)
	}
	return first
}

// LastOffset is the offset of the producer's newest record, −1 when none is remembered.
func (s *State) LastOffset() int64 {
	if s.numBatches == 0 {
		return -1
	}
	return s.baseOffsets[s.numBatches-1] + int64(s.recordCounts[s.numBatches-1]) - 1
}

// LastTimestamp is when the producer's newest batch arrived, in milliseconds since
// 1970, 0 when none is remembered.
func (s *State) LastTimestamp() int64 {
	if s.numBatches == 0 {
		return 0
	}
	return s.timestamps[s.numBatches-1]
}

// LargestBatch is the record count of the largest remembered batch, 0 when there is none.
func (s *State) LargestBatch() int32 {
	var largest int32
	for _, n := range s.recordCounts[s.numPrevEpochBatches:s.numBatches] {
		largest = max(largest, n)
	}
	return largest
}

// Recent lists the remembered batches, oldest first, without those of an epoch that has
// been replaced.
func (s *State) Recent() []Remembered {
	out := make([]Remembered, s.numBatches-s.numPrevEpochBatches)
	base := s.nextSeq
	for i := int(s.numBatches) - 1; i >= int(s.numPrevEpochBatches); i-- {
		base -= int64(s.recordCounts[i])
		out[i-int(s.numPrevEpochBatches)] = s.recentBatchAt(i, base)
	}
	return out
}

// Apply gives the state after a was stored at baseOffset, having arrived at the
// given time (milliseconds since 1970). It does not judge: an engine calls it after
// [Check] said Append, and recovery calls it for whatever the log holds, because a
// replay that validates gets stuck where the live path did not (KAFKA-6003).
func (s *State) Apply(a Attempt, baseOffset, at int64) State {
	next := *s
	switch {
	case !s.exists:
		next = State{exists: true, epoch: a.Epoch, prevEpoch: -1}
	case s.expired || a.Epoch != s.epoch:
		next.startNewEpoch(a)
	case a.BaseSeq != s.nextSeq:
		next.dropOldestBatches(int(s.numBatches)) // the window has no gaps
	}
	if next.numBatches == Window {
		next.dropOldestBatches(1)
	}
	i := next.numBatches
	next.baseOffsets[i], next.timestamps[i], next.recordCounts[i], next.digests[i] = baseOffset, at, a.Count, a.Digest
	next.numBatches++
	next.nextSeq = a.BaseSeq + int64(a.Count)
	return next
}

// startNewEpoch begins the epoch of a. The batches of the epoch before stay in the window, so
// that whoever still repeats them learns that they are stored. A named producer goes on with
// the same sequences, so for it they remain like all others.
func (s *State) startNewEpoch(a Attempt) {
	s.prevEpoch, s.prevEpochNextSeq, s.epoch = s.epoch, s.nextSeq, a.Epoch
	s.expired = false
	switch {
	case !a.Named:
		if s.nextSeq == 0 { // a tombstone that stands for many
			s.prevEpochNextSeq = Max + 1
		}
		s.dropOldestBatches(int(s.numPrevEpochBatches))
		s.numPrevEpochBatches = s.numBatches
	case a.BaseSeq != s.nextSeq:
		s.dropOldestBatches(int(s.numBatches)) // the window has no gaps
	default:
		s.dropOldestBatches(0)
	}
}

// dropOldestBatches drops the n oldest batches of the window, and clears what is unused: equal states
// are equal values.
func (s *State) dropOldestBatches(n int) {
	kept := int(s.numBatches) - n
	copy(s.baseOffsets[:], s.baseOffsets[n:])
	copy(s.timestamps[:], s.timestamps[n:])
	copy(s.recordCounts[:], s.recordCounts[n:])
	copy(s.digests[:], s.digests[n:])
	clear(s.baseOffsets[kept:])
	clear(s.timestamps[kept:])
	clear(s.recordCounts[kept:])
	clear(s.digests[kept:])
	s.numBatches = uint8(kept)
	s.numPrevEpochBatches -= uint8(min(n, int(s.numPrevEpochBatches)))
}

// Expire gives the tombstone that is left of the producer when its state expires at
// the given time (milliseconds since 1970). Nothing known stays nothing known.
func (s *State) Expire(at int64) State {
	if !s.exists {
		return State{}
	}
	return Tombstone(s.epoch, s.nextSeq, at)
}

// Tombstone is what is left of a producer whose state expired at the given time
// (milliseconds since 1970) in that epoch, when it was expected to go on with next. One
// that stands for several producers has next 0 and the highest of their epochs.
func Tombstone(epoch, next, at int64) State {
	s := State{exists: true, expired: true, epoch: epoch, nextSeq: next, prevEpoch: -1}
	s.timestamps[0] = at
	return s
}
