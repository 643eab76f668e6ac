package kafka

import (
	"context"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// compareWithEarlierTransaction reports whether a write repeats the one that its idempotency key has stored. If not, it
// returns the differences that it has found.
func (s *Store) compareWithEarlierTransaction(
	ctx context.Context, write *preparedAppends, earlier *transactionResult,
) (isSame bool, _ store.Difference, _ error) {
	retry := write.summarize()
	if earlier.Shape != retry.Shape || earlier.Payload == retry.Payload {
		return earlier.Shape == retry.Shape, store.Difference{}, nil
	}

	var difference store.Difference
	for i := 0; i < len(write.Appends) && difference.IsAtMostTimestamp(); i++ {
		a := &write.Appends[i]
		p := store.Partition{Topic: a.Partition.Topic, Number: earlier.Partitions[i]}
		found, err := s.compareWithStoredBatch(ctx, recordComparison{ignoreTrace: true}, &a.Batch, p, earlier.Offsets[i])
		if err != nil || found.compared < int(a.Batch.Count) {
			return false, store.Difference{}, err
		}
		difference = difference.Plus(found.difference)
	}
	return difference.IsZero(), difference, nil
}

// checkKeyNotUsedBeforeGrowth fails with CodeKeyReused if a single append has stored the idempotency key of a write
// before partitions were added.
//
// A transaction whose records all went to one partition was stored as such an append, and only that partition remembers
// its key. After a growth, its repeat is split among several partitions, and would be stored again.
func (s *Store) checkKeyNotUsedBeforeGrowth(ctx context.Context, write *preparedAppends) error {
	topic := write.Appends[0].Partition.Topic
	if slices.ContainsFunc(write.Appends, func(a store.Append) bool { return a.Partition.Topic != topic }) {
		return nil
	}

	t, err := s.lookupTopicForRouting(ctx, write.Unit)
	if err != nil {
		return err
	}
	if err := s.shareLayout(ctx, t); err != nil {
		return err
	}
	growth := s.layouts.growthOf(t.ID, t.Partitions)
	if growth.earlierPartitions == 0 {
		return nil
	}

	list, err := s.loadEarlierKeys(ctx, t, growth)
	if err != nil {
		return err
	}
	const none = -1
	id := producerIDForIdempotencyKey(write.KeyOwner(), topic, write.Key.Text)
	if partition := list.partitionOf(id, none, s.producerExpiry()); partition != none {
		return newIdempotencyKeyReusedError(store.Partition{Topic: topic, Number: partition}, -1)
	}
	return nil
}
