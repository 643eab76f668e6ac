package sequence

// State is the deduplication state that one partition keeps for one producer: the epoch, the next expected
// sequence, and the metadata of the last five batches. It corresponds to Kafka's ProducerStateEntry. The zero
// value represents an unknown producer. States can be copied freely and compared with ==.
//
// A partition may track a million producers, so the recent batches are stored in parallel arrays, oldest first.
// Structs would add padding, and a slice would need its own allocation. Base sequences are not stored:
// sequences are contiguous, so they can be computed from the next sequence and the record counts.
type State struct {
	epoch            int64
	nextSeq          int64         // base sequence expected of the producer's next batch
	prevEpoch        int64         // the producer's previous epoch, or −1 if there was none
	prevEpochNextSeq int64         // one past the last sequence stored in the previous epoch; Max+1 if unknown
	baseOffsets      [Window]int64 // log offset of each recent batch's first record
	// timestamps holds each recent batch's arrival time in Unix milliseconds. For an expired producer, index 0
	// holds the expiry time instead.
	timestamps   [Window]int64
	digests      [Window]Digest // payload digest of each recent batch
	recordCounts [Window]int32  // number of records in each recent batch
	numBatches   uint8          // number of recent batches stored in the arrays, at most Window
	// numPrevEpochBatches is how many of the recent batches, counted from the oldest, belong to the previous
	// epoch. It is 0 for a producer with a persistent name, whose sequences continue across epochs.
	numPrevEpochBatches uint8
	exists              bool
	// expired marks an expired producer's tombstone, which keeps only epoch, nextSeq and the expiry time.
	expired bool
}

// Reached returns the state of a live producer for which only the epoch and the next sequence are known, as
// when a Kafka broker reports them. The state contains no recent batches.
func Reached(epoch, next int64) State {
	return State{exists: true, epoch: epoch, nextSeq: next, prevEpoch: epoch - 1, prevEpochNextSeq: Max + 1}
}

// Remembered is the metadata of one of a producer's last five batches, which a [State] keeps to recognise
// retries.
type Remembered struct {
	BaseSeq    int64
	LastSeq    int64
	BaseOffset int64
	LastOffset int64
	AppendedAt int64 // arrival time in Unix milliseconds
	Digest     Digest
}

// Count returns the number of records in the batch.
func (r Remembered) Count() int32 { return int32(r.LastSeq - r.BaseSeq + 1) }

// recentBatchAt returns the metadata of the producer's i-th recent batch, counted from the oldest. The caller
// supplies the batch's base sequence, because the state does not store it.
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

// Exists reports whether the partition has any state for the producer. The tombstone of an expired producer
// counts.
func (s *State) Exists() bool { return s.exists }

// Live reports whether the producer is known and not expired.
func (s *State) Live() bool { return s.exists && !s.expired }

// Expired reports whether the state is the tombstone of an expired producer. If so, at is the expiry time in
// Unix milliseconds.
func (s *State) Expired() (at int64, ok bool) {
	if !s.expired {
		return 0, false
	}
	return s.timestamps[0], true
}

// Epoch returns the producer's current epoch. For an expired producer, it returns the last epoch before the
// expiry.
func (s *State) Epoch() int64 { return s.epoch }

// NextSeq returns the base sequence that the producer's next batch must have in the current epoch.
func (s *State) NextSeq() int64 { return s.nextSeq }

// LastSeq returns the last stored sequence of the current epoch, or −1 for an unknown producer.
func (s *State) LastSeq() int64 { return s.nextSeq - 1 }

// FirstSeq returns the base sequence of the oldest batch in [State.Recent], or NextSeq if there are no recent
// batches.
func (s *State) FirstSeq() int64 {
	first := s.nextSeq
	for _, n := range s.recordCounts[s.numPrevEpochBatches:s.numBatches] {
		first -= int64(n)
	}
	return first
}

// LastOffset returns the offset of the producer's newest record, or −1 if the state holds no recent batches.
func (s *State) LastOffset() int64 {
	if s.numBatches == 0 {
		return -1
	}
	return s.baseOffsets[s.numBatches-1] + int64(s.recordCounts[s.numBatches-1]) - 1
}

// LastTimestamp returns the arrival time of the producer's newest batch in Unix milliseconds, or 0 if the state
// holds no recent batches.
func (s *State) LastTimestamp() int64 {
	if s.numBatches == 0 {
		return 0
	}
	return s.timestamps[s.numBatches-1]
}

// LargestBatch returns the highest record count among the batches in [State.Recent], or 0 if there are none.
func (s *State) LargestBatch() int32 {
	var largest int32
	for _, n := range s.recordCounts[s.numPrevEpochBatches:s.numBatches] {
		largest = max(largest, n)
	}
	return largest
}

// Recent returns the producer's last batches, at most five and oldest first. Batches from an earlier epoch are
// included only if the producer has a persistent name, because its sequences then continue across epochs.
func (s *State) Recent() []Remembered {
	out := make([]Remembered, s.numBatches-s.numPrevEpochBatches)
	base := s.nextSeq
	for i := int(s.numBatches) - 1; i >= int(s.numPrevEpochBatches); i-- {
		base -= int64(s.recordCounts[i])
		out[i-int(s.numPrevEpochBatches)] = s.recentBatchAt(i, base)
	}
	return out
}

// Apply returns the producer state after batch a has been stored at baseOffset. at is the batch's arrival time
// in Unix milliseconds. s is not modified.
//
// Apply does not validate the batch. An engine calls it after [Check] has returned Append, and recovery calls
// it for every batch in the log. If replay validated batches, recovery could get stuck on one that was accepted
// when it was written (KAFKA-6003).
func (s *State) Apply(a Attempt, baseOffset, at int64) State {
	next := *s
	switch {
	case !s.exists:
		next = State{exists: true, epoch: a.Epoch, prevEpoch: -1}
	case s.expired || a.Epoch != s.epoch:
		next.startNewEpoch(a)
	case a.BaseSeq != s.nextSeq:
		// The recent batches must have contiguous sequences, so a jump in the sequence discards all of them.
		next.dropOldestBatches(int(s.numBatches))
	}

	if next.numBatches == Window {
		next.dropOldestBatches(1)
	}
	i := next.numBatches
	next.baseOffsets[i] = baseOffset
	next.timestamps[i] = at
	next.recordCounts[i] = a.Count
	next.digests[i] = a.Digest
	next.numBatches++
	next.nextSeq = a.BaseSeq + int64(a.Count)
	return next
}

// startNewEpoch switches the state to the epoch of batch a. The outgoing epoch's recent batches are kept, so
// that a fenced producer that retries one of them learns that it was stored.
//
// If the producer has a persistent name, its sequences continue across epochs, so those batches also remain in
// use for deduplication in the new epoch.
func (s *State) startNewEpoch(a Attempt) {
	s.prevEpoch, s.prevEpochNextSeq = s.epoch, s.nextSeq
	s.epoch = a.Epoch
	s.expired = false

	switch {
	case !a.Named:
		// nextSeq is 0 if the producer expired so long ago that its last sequence number was forgotten. Assume
		// that the old epoch may have stored any sequence.
		if s.nextSeq == 0 {
			s.prevEpochNextSeq = Max + 1
		}
		s.dropOldestBatches(int(s.numPrevEpochBatches))
		s.numPrevEpochBatches = s.numBatches
	case a.BaseSeq != s.nextSeq:
		// The recent batches must have contiguous sequences, so a jump in the sequence discards all of them.
		s.dropOldestBatches(int(s.numBatches))
	default:
		s.dropOldestBatches(0)
	}
}

// dropOldestBatches removes the n oldest of the producer's recent batches. It zeroes the unused array elements,
// so that equivalent states compare equal with ==.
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

// Expire returns the tombstone that replaces the producer's state when it expires. at is the expiry time in
// Unix milliseconds. For an unknown producer, Expire returns the zero State.
func (s *State) Expire(at int64) State {
	if !s.exists {
		return State{}
	}
	return Tombstone(s.epoch, s.nextSeq, at)
}

// Tombstone returns the state of an expired producer, given its last epoch, its next expected sequence and the
// expiry time in Unix milliseconds. An engine may represent many expired producers by one shared tombstone,
// which has next 0 and the highest of their epochs.
func Tombstone(epoch, next, at int64) State {
	s := State{exists: true, expired: true, epoch: epoch, nextSeq: next, prevEpoch: -1}
	s.timestamps[0] = at
	return s
}
