package repeat

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// This file handles a write that the engine has refused because its bytes differ from those stored under the same
// sequence or idempotency key. If the records are equivalent, such as the same JSON formatted differently, the write
// is submitted again with the stored batches' digests, so that the engine recognises a duplicate.

// A batchComparison is the result of comparing a retried batch with the stored one.
type batchComparison struct {
	difference store.Difference
	// digests is empty unless the batches are equivalent. It then has the digests under which the engine may know the
	// stored batch. There can be two, because the log does not say whether the server copied a record's headers from
	// the HTTP request, and a digest does not cover such headers.
	digests []sequence.Digest
}

// resubmitWithSequence handles a sequence-reused error.
func (e *Engine) resubmitWithSequence(ctx context.Context, u store.Unit, refusal *store.Error) ([]store.Ack, error) {
	i := u.AtFault(refusal)
	if i < 0 {
		return nil, refusal
	}

	a := &u.Appends[i]
	at := store.Position{Partition: a.Partition, Offset: refusal.Sequence.OriginalOffset}
	found, err := e.compareWithStoredBatch(ctx, &u, &a.Batch, at)
	if err != nil {
		return nil, err
	}
	if len(found.digests) == 0 || found.digests[0] == a.Batch.Digest {
		return nil, refusal
	}

	u.Appends = slices.Clone(u.Appends)
	passAsDuplicate(&u.Appends[i], found.digests[0])
	return retryLaterIfNoDuplicate(e.Commit(ctx, u)) // the next append may need a comparison too
}

// resubmitWithKey handles a key-reused error.
func (e *Engine) resubmitWithKey(ctx context.Context, u store.Unit, refusal *store.Error) ([]store.Ack, error) {
	lookup := u
	lookup.Key = &store.Key{Text: u.Key.Text, AnyPayload: true, NoRenewal: true}
	originals, err := e.Engine.Commit(ctx, lookup)
	// The commit was only a lookup of the original offsets. If it failed, return the error. If it stored
	// the write because the idempotency key had just expired, return that success.
	if err != nil || !originals[0].Duplicate {
		return originals, err
	}

	found := make([]batchComparison, len(originals))
	for i := range originals {
		if found[i], err = e.compareWithOriginal(ctx, &u, &u.Appends[i], &originals[i]); err != nil {
			return nil, err
		}
		refusal.Difference = refusal.Difference.Plus(found[i].difference)
	}

	for choice := range 2 {
		resubmitted, isChanged := withStoredDigests(u, found, choice)
		if !isChanged {
			continue
		}
		if acks, err := e.Engine.Commit(ctx, resubmitted); store.CodeOf(err) != store.CodeKeyReused {
			return retryLaterIfNoDuplicate(e.checkKeyOfRecord(ctx, &resubmitted, acks, err))
		}
	}
	return nil, refusal
}

// withStoredDigests returns a copy of u in which each append has the chosen one of its original's digests, if there is
// one.
func withStoredDigests(u store.Unit, found []batchComparison, choice int) (_ store.Unit, isChanged bool) {
	u.Appends = slices.Clone(u.Appends)
	for i := range found {
		if digests := found[i].digests; choice < len(digests) && digests[choice] != u.Appends[i].Batch.Digest {
			passAsDuplicate(&u.Appends[i], digests[choice])
			isChanged = true
		}
	}
	return u, isChanged
}

// passAsDuplicate gives an append its original's digest. As a safeguard, it requires the offset -1: a duplicate skips
// that check, but any attempt to store the batch with the wrong digest fails.
func passAsDuplicate(a *store.Append, stored sequence.Digest) {
	a.Batch.Digest = stored
	a.ExpectedOffset = new(int64(-1))
}

// retryLaterIfNoDuplicate asks the client to resend a write that has failed the safeguard of [passAsDuplicate]. Its
// idempotency key has then just expired, or the topic was recreated.
func retryLaterIfNoDuplicate(acks []store.Ack, err error) ([]store.Ack, error) {
	if store.CodeOf(err) == store.CodeOffsetMismatch {
		return nil, newRetryLaterError()
	}
	return acks, err
}

// compareWithOriginal compares an append with the batch that an acknowledgement describes.
func (e *Engine) compareWithOriginal(
	ctx context.Context, u *store.Unit, a *store.Append, original *store.Ack,
) (batchComparison, error) {
	if original.BaseOffset >= 0 && original.LastOffset-original.BaseOffset+1 != int64(a.Batch.Count) {
		return batchComparison{difference: store.Difference{RecordCount: true}}, nil
	}

	at := store.Position{Partition: a.Partition, Offset: original.BaseOffset}
	if original.Partition != nil {
		at.Partition.Number = *original.Partition
	}
	return e.compareWithStoredBatch(ctx, u, &a.Batch, at)
}

// compareWithStoredBatch compares a retried batch with the original in the log. The original is not kept in memory,
// because it can be a thousand times larger than the request. The result is zero if the original is gone.
func (e *Engine) compareWithStoredBatch(
	ctx context.Context, u *store.Unit, incoming *batch.Batch, at store.Position,
) (batchComparison, error) {
	if at.Offset < 0 {
		return batchComparison{}, nil
	}

	release, err := e.acquireComparisonLock(ctx, u.Principal)
	if err != nil {
		return batchComparison{}, err
	}
	defer release()

	b, err := e.Bounds(ctx, at.Partition)
	if err != nil {
		return batchComparison{}, err
	}

	// Read from no lower than the log start offset, because the batch's first records may have been trimmed.
	r, err := e.Read(ctx, store.Read{
		Partition:  at.Partition,
		Offset:     max(at.Offset, b.Earliest),
		MaxRecords: 1,
		MaxBytes:   1,
	})
	switch store.CodeOf(err) {
	case "":
	case store.CodeRecordsTrimmed, store.CodeOffsetOutOfRange, store.CodeRecordsDamaged:
		return batchComparison{}, nil // the original batch is gone or corrupt, so it cannot be compared
	default:
		return batchComparison{}, err
	}

	foundOriginal := len(r.Batches) > 0 && r.Batches[0].BaseOffset <= at.Offset
	if !foundOriginal || r.Batches[0].Count() != incoming.Count || r.Batches[0].Erased > 0 {
		return batchComparison{}, nil // the read returned a different batch, or only part of the original
	}

	stored, err := batch.Parse(r.Batches[0].Bytes)
	if err != nil {
		return batchComparison{}, fmt.Errorf("stored batch at offset %d: %w", at.Offset, err)
	}
	return compareRetry(u, *incoming, stored)
}

// compareRetry compares a batch of u with a stored one that has the same number of records.
func compareRetry(u *store.Unit, incoming, stored batch.Batch) (batchComparison, error) {
	hasKey := u.Key != nil
	found, err := compareBatches(incoming, stored, hasKey)
	if err != nil || !hasKey {
		return found, err
	}

	// If the retry has no headers but copied ones, those of the original may be copies too, and then do not count.
	bareIncoming := withoutHeaders(incoming)
	if bareIncoming.Digest != incoming.Digest {
		return found, nil
	}
	bareStored := withoutHeaders(stored)
	if len(bareIncoming.Bytes) == len(incoming.Bytes) && bareStored.Digest == stored.Digest {
		return found, nil // neither has such headers
	}

	bare, err := compareBatches(bareIncoming, bareStored, hasKey)
	if !bare.difference.IsZero() && len(found.digests) == 0 {
		found.difference = bare.difference
	}
	found.digests = append(found.digests, bare.digests...)
	return found, err
}

func compareBatches(incoming, stored batch.Batch, ignoresTrace bool) (batchComparison, error) {
	equivalent := batchComparison{digests: []sequence.Digest{stored.Digest}}
	if stored.Digest == incoming.Digest {
		return equivalent, nil
	}

	var a, b batch.Reader
	if err := errors.Join(a.ResetVerified(incoming.Bytes), b.ResetVerified(stored.Bytes)); err != nil {
		return batchComparison{}, err
	}
	difference, err := compareRecords(&a, &b, int64(stored.Count), ignoresTrace)
	if err != nil || !difference.IsZero() {
		return batchComparison{difference: difference}, err
	}
	return equivalent, nil
}
