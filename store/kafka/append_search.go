package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// Only a producer's last five batches are remembered with their offsets. An older batch looks like a retry because of
// its sequence numbers, but a program that has started counting again sends new records with the same ones. This file
// finds the stored records in the log, so that they can be compared.

const (
	// maxSearchBytes limits how much one search fetches and decodes. Each fetch counts as at least searchFetchBytes.
	maxSearchBytes   = 32 << 20
	searchFetchBytes = 128 << 10

	// firstSearchSpan is the number of offsets in the first step of a search. Records can be large, so it is small.
	firstSearchSpan = 8
	// timestampDisorder is how far the timestamps in a log are assumed to be out of order. They come from several
	// clocks. If it is too low, a retry is refused.
	timestampDisorder = 10 * time.Second
)

// An originalSearch looks for the stored records that have the sequence numbers of an append. It walks the log
// backwards, because a retry is usually recent.
type originalSearch struct {
	*store.Append
	// end is the offset before which the search continues.
	end int64
	// upTo is the isolation level of the fetches.
	upTo offsetQuery
	// identify returns the sequence number of a batch's first record, or false if the producer has not sent the batch.
	// It is called in descending order of offsets.
	identify func(*fetchedBatch) (baseSeq int64, isOwn bool)
	// maySkip means that identify need not see every batch.
	maySkip bool

	spentBytes   int
	reachedFirst bool          // no earlier batch can have one of the sequence numbers
	records      []*kgo.Record // newest first, with their sequence numbers in place of their offsets
	firstOffset  int64         // the offset of the oldest of them
}

// compareWithEarlierBatches returns nil if the log has the append's records under the same sequence numbers. It is for
// a producer without a name, whose numbers are in the headers of Kafka's batches.
func (a *sequencedAppend) compareWithEarlierBatches(ctx context.Context, l partitionLeader) error {
	end, err := l.findEndOfProducer(ctx, a.cached.lastStoredAt)
	if err != nil {
		return err
	}

	identify := func(b *fetchedBatch) (int64, bool) {
		return b.producer.BaseSeq, b.producer.ID == a.Producer.ID && b.producer.Epoch == a.Producer.Epoch
	}
	search := originalSearch{Append: a.Append, end: end, upTo: highWatermark, identify: identify, maySkip: true}
	if err := search.run(ctx, l); err != nil {
		return err
	}
	return search.checkSameRecords(a.cached.nextSeq)
}

// findEndOfProducer returns an offset that follows the last batch of a producer. If the producer is idle, the offset
// leaves out what others have appended since.
func (l partitionLeader) findEndOfProducer(ctx context.Context, lastStoredAt time.Time) (int64, error) {
	if ageOf(lastStoredAt) > timestampDisorder {
		firstLater := offsetQuery{replica: -1, timestamp: lastStoredAt.Add(timestampDisorder).UnixMilli()}
		found, err := firstLater.listOffsets(ctx, l, l.partition)
		if err != nil || found[l.partition] >= 0 {
			return found[l.partition], err
		}
	}

	found, err := highWatermark.listOffsets(ctx, l, l.partition)
	return found[l.partition], err
}

// compareWithEarlierTransactions is like [sequencedAppend.compareWithEarlierBatches], for a named producer with this
// state. Its batches have Kafka's own numbers, so the search counts records, back from a batch that the state remembers.
func (s *Store) compareWithEarlierTransactions(ctx context.Context, a *store.Append, state *sequence.State) error {
	recent, lastSeq := state.Recent(), a.Attempt().LastSeq()
	known := recent[slices.IndexFunc(recent, func(b sequence.Remembered) bool { return b.LastSeq >= lastSeq })]

	var search originalSearch
	err := s.withLeader(ctx, a.Partition, func(ctx context.Context, l partitionLeader) error {
		identify := countBackFrom(&known)
		search = originalSearch{Append: a, end: known.LastOffset + 1, upTo: lastStableOffset, identify: identify}
		return search.run(ctx, l)
	})
	if err != nil {
		return err
	}
	return search.checkSameRecords(state.NextSeq())
}

// countBackFrom returns an [originalSearch.identify] that numbers the batches with the same Kafka producer ID as known.
func countBackFrom(known *sequence.Remembered) func(*fetchedBatch) (int64, bool) {
	var kafkaID *int64
	baseSeq := known.LastSeq + 1

	return func(b *fetchedBatch) (int64, bool) {
		if b.first == known.BaseOffset {
			kafkaID = new(b.producer.ID)
		}
		if kafkaID == nil || b.producer.ID != *kafkaID {
			return 0, false
		}

		baseSeq -= b.last - b.first + 1
		return baseSeq, true
	}
}

// run collects the stored records. It ends without an error at the start of the log, and at maxSearchBytes.
func (o *originalSearch) run(ctx context.Context, l partitionLeader) error {
	permit, err := l.acquireLargeResponsePermit(ctx)
	if err != nil {
		return err
	}
	defer permit.Leave()

	starts, err := logStartOffset.listOffsets(ctx, l, l.partition)
	if err != nil {
		return err
	}

	start := starts[l.partition]
	for span := int64(firstSearchSpan); o.end > start && !o.isOver(); {
		from, spentBefore := max(o.end-span, start), o.spentBytes
		batches, isComplete, err := o.fetchToEnd(ctx, l, from)
		if err != nil || !isComplete {
			return err
		}
		if tookOneFetch := o.spentBytes-spentBefore == searchFetchBytes; tookOneFetch {
			span = min(2*span, o.end)
		}

		o.end = from
		for i := len(batches) - 1; i >= 0 && !o.isOver(); i-- {
			if err := o.visit(&batches[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *originalSearch) isOver() bool { return o.reachedFirst || o.spentBytes >= maxSearchBytes }

// fetchToEnd returns the batches from an offset up to o.end. isComplete is false if they are too large, or if some have
// been deleted.
func (o *originalSearch) fetchToEnd(
	ctx context.Context, l partitionLeader, from int64,
) (batches []fetchedBatch, isComplete bool, err error) {
	for from < o.end && !o.isOver() {
		got, err := l.fetchFrom(ctx, from, searchFetchBytes, o.upTo)
		if err := ignoreMissingRecords(err); err != nil {
			return nil, false, err
		}
		if got.next <= from && o.upTo == lastStableOffset && got.bounds.HighWatermark < o.end {
			return nil, false, newUnknownOutcomeError(nil) // an open transaction hides them, but only for seconds
		}
		if got.next <= from {
			return nil, false, nil
		}

		o.spentBytes += max(got.bytes, searchFetchBytes)
		batches = append(batches, got.batches...)
		from = got.next
	}
	return slices.DeleteFunc(batches, func(b fetchedBatch) bool { return b.first >= o.end }), from >= o.end, nil
}

// visit keeps those records of a batch that have the append's sequence numbers, and moves o.end before the batch.
func (o *originalSearch) visit(b *fetchedBatch) error {
	o.end = min(o.end, b.first)
	baseSeq, isOwn := o.identify(b)
	if !isOwn {
		return nil
	}

	firstSeq, lastSeq := o.Producer.BaseSeq, o.Attempt().LastSeq()
	if baseSeq > lastSeq {
		if o.maySkip { // each sequence number in between takes an offset
			o.end = min(o.end, b.first-(baseSeq-lastSeq-1))
		}
		return nil
	}

	records, err := b.decode()
	for _, r := range slices.Backward(records) {
		o.spentBytes += len(r.Key) + len(r.Value)
		if seq := baseSeq + r.Offset - b.first; firstSeq <= seq && seq <= lastSeq {
			o.firstOffset, r.Offset = r.Offset, seq
			o.records = append(o.records, r)
		}
	}
	o.reachedFirst = baseSeq <= firstSeq
	return err
}

// checkSameRecords returns the refusal for the append, unless the search has found all of its records unchanged. nextSeq
// is the producer's next sequence number.
func (o *originalSearch) checkSameRecords(nextSeq int64) error {
	slices.Reverse(o.records)
	if !(recordComparison{}).compareRecords(&o.Batch, o.records, o.Producer.BaseSeq).IsZero() {
		return newSequenceReusedError(o.Append, o.firstOffset)
	}
	if len(o.records) == int(o.Batch.Count) {
		return nil
	}

	attempt := o.Attempt()
	refusal := store.Refusal(&sequence.State{}, sequence.Verdict{
		Kind: sequence.Overlap, Expected: nextSeq, Outcome: sequence.Unknown,
	}, attempt)
	refusal.Detail = fmt.Sprintf("sequences %d to %d are stored, but their records are deleted or too far back in the "+
		"partition to be compared with these; if this is a retry, do not send its records again under other sequences",
		attempt.BaseSeq, attempt.LastSeq())
	return refusal
}
