package repeat

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// This file reads the originals of duplicates from the log, and compares them. Every list of duplicates here is sorted
// by the offsets of their originals.

// compareWithLog compares the duplicates whose originals are in one partition, until the budget is used up. It follows
// the order of the log, so that it reads each stored batch only once.
func (r *recordComparison) compareWithLog(ctx context.Context, log logID, rest []duplicate) error {
	slices.SortFunc(rest, func(a, b duplicate) int { return cmp.Compare(a.offset, b.offset) })
	for len(rest) > 0 && r.remaining > 0 {
		err := r.takeTurn(ctx, func() (err error) {
			rest, err = r.readAndCompare(ctx, log, rest)
			return err
		})
		if err != nil {
			return err
		}
	}

	r.markOverBudget(rest)
	return nil
}

// readAndCompare makes one read, at the original of the first duplicate, and returns the duplicates that it has not
// reached.
func (r *recordComparison) readAndCompare(ctx context.Context, log logID, all []duplicate) ([]duplicate, error) {
	batches, end, err := r.readOriginals(ctx, log, all[0].offset, all[len(all)-1].offset)
	if err != nil {
		return nil, err
	}

	reached, rest := splitAt(end, all)
	if err := r.compareWithBatches(log, batches, reached); err != nil {
		return nil, err
	}
	if err := r.cacheIfScattered(log, batches, end, len(reached)); err != nil {
		return nil, err
	}
	return rest, nil
}

// readOriginals reads some batches between the offsets first and last. end is where the next read should start, and is
// always after first. Any record from first to end that the batches lack is deleted, erased or damaged.
func (r *recordComparison) readOriginals(
	ctx context.Context, log logID, first, last int64,
) (batches []store.StoredBatch, end int64, err error) {
	read, err := r.readAndCharge(ctx, log, first, last)

	failure, _ := errors.AsType[*store.Error](err)
	code := store.CodeOf(err)
	isTopicRecreated := err == nil && read.Bounds.TopicID != log.topicID
	isPartitionGone := code == store.CodeUnknownTopic || code == store.CodeUnknownPartition
	switch {
	case isTopicRecreated || isPartitionGone || code == store.CodeOffsetOutOfRange:
		return nil, math.MaxInt64, nil
	case code == store.CodeRecordsTrimmed && failure.Bounds != nil:
		return nil, max(failure.Bounds.Earliest, first+1), nil
	case code == store.CodeRecordsDamaged:
		return nil, first + 1, nil
	case err != nil:
		return nil, 0, err
	}
	return read.Batches, max(read.End(first), first+1), nil
}

// readAndCharge makes one read into the comparer's buffer, and takes its cost from the budget.
func (r *recordComparison) readAndCharge(ctx context.Context, log logID, first, last int64) (store.Records, error) {
	read, err := r.engine.Read(ctx, store.Read{
		Partition:  log.partition,
		Offset:     first,
		MaxRecords: int(min(last-first+1, recordReadBytes)),
		MaxBytes:   recordReadBytes,
		Buffer:     r.buffer,
	})
	if cap(read.Buffer) <= maxKeptBufferBytes {
		r.buffer = read.Buffer
	}

	size := 0
	for i := range read.Batches {
		size += len(read.Batches[i].Bytes)
	}
	r.remaining -= max(size, recordReadBytes)
	return read, err
}

// cacheIfScattered remembers the records of a read if the request has needed fewer than half of them. The input is then
// out of order, and later requests will need the others.
func (r *recordComparison) cacheIfScattered(log logID, batches []store.StoredBatch, end int64, needed int) error {
	if len(batches) == 0 || 2*int64(needed) >= end-batches[0].BaseOffset {
		return nil
	}

	for i := range batches {
		if err := r.fingerprints.add(log, &batches[i]); err != nil {
			return err
		}
	}
	return nil
}

// splitAt divides duplicates into those whose originals are before an offset, and the others.
func splitAt(offset int64, all []duplicate) (before, rest []duplicate) {
	n, _ := slices.BinarySearchFunc(all, offset, func(d duplicate, o int64) int { return cmp.Compare(d.offset, o) })
	return all[:n], all[n:]
}

// compareWithBatches compares duplicates with their originals. Those that are in none of the batches no longer exist.
func (r *recordComparison) compareWithBatches(log logID, batches []store.StoredBatch, rest []duplicate) error {
	for i := range batches {
		b := &batches[i]

		var missing, inBatch []duplicate
		missing, rest = splitAt(b.BaseOffset, rest)
		inBatch, rest = splitAt(b.LastOffset+1, rest)

		r.countUncompared(missing)
		if err := r.compareWithBatch(log, b, inBatch); err != nil {
			return err
		}
	}

	r.countUncompared(rest)
	return nil
}

func (r *recordComparison) countUncompared(duplicates []duplicate) {
	for i := range duplicates {
		r.acks[duplicates[i].unit].Uncompared++
	}
}

// markOverBudget reports duplicates that a smaller request could compare.
func (r *recordComparison) markOverBudget(duplicates []duplicate) {
	r.countUncompared(duplicates)
	for i := range duplicates {
		r.result.OverBudget = append(r.result.OverBudget, Ref{int(duplicates[i].unit), int(duplicates[i].index)})
	}
}

// compareWithBatch compares duplicates with their originals, which are all in b.
func (r *recordComparison) compareWithBatch(log logID, b *store.StoredBatch, duplicates []duplicate) error {
	var records batch.Reader
	if err := records.ResetVerified(b.Bytes); err != nil {
		return err
	}

	var stored batch.Record
	next := b.BaseOffset
	for i := range duplicates {
		d := &duplicates[i]
		if d.offset >= next { // otherwise the previous duplicate has the same original
			if err := skipAndDecode(&records, int(d.offset-next), &stored); err != nil {
				return err
			}
			next = d.offset + 1
		}

		hasSameKey := sameBytes(d.key, stored.Key)
		if hasSameKey && sameBytes(d.value, stored.Value) {
			continue
		}

		mayDifferInFormatting := hasSameKey && d.isJSON && holdsJSON(&stored)
		if mayDifferInFormatting && r.remaining <= 0 {
			r.markOverBudget(duplicates[i : i+1])
			continue
		}
		if mayDifferInFormatting {
			r.remaining -= jsonCostPerByte * len(stored.Value)
		}
		if !mayDifferInFormatting || !sameJSONText(d.value, stored.Value) {
			r.addConflict(int(d.unit), int(d.index), log, d.offset, store.Difference{RecordKey: !hasSameKey, Value: hasSameKey})
		}
	}
	return nil
}
