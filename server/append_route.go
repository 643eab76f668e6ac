package server

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A client that chooses a partition by hashing a key may know an outdated number of partitions. Two processes would
// then send one key to different partitions, which splits the key's records, and on Kafka stores a retry again. With
// the preference partition=by-key, the server hashes the key again with the current number.

func prefersPartitionByKey(r *http.Request) bool {
	return preferHeaderContains(r, "partition", "by-key")
}

// preferredPartitionCount returns the number of partitions with which the client says that it has routed a batch, or 0.
// A batch with sequence numbers cannot be moved, so it is refused if that number is outdated.
func preferredPartitionCount(r *http.Request) (int, error) {
	text, ok := place.Preference(r.Header, "partition-count")
	if !ok {
		return 0, nil
	}

	count, err := strconv.Atoi(text)
	if err != nil || count < 0 {
		return 0, problem.Malformed("Prefer", "partition-count must be a number of partitions")
	}
	return count, nil
}

// routeByKey moves a single append with an idempotency key to the partition of its key.
func (s *Server) routeByKey(ctx context.Context, st store.Engine, u *store.Unit) {
	if !traits.Of(st).RemoteLookups {
		a := &u.Appends[0]
		moveToPartitionOfKey(a, u.Key, s.countPartitions(ctx, st, a.Partition.Topic))
		return
	}

	// A gateway's engine routes the append itself, which saves the requests of a lookup.
	u.RouteBy = routingKey(&u.Appends[0], u.Key)
}

// routeItemsByKey is routeByKey for the items of POST /appends at the given indexes. Most are for one topic.
func (s *Server) routeItemsByKey(
	ctx context.Context, st store.Engine, items []store.Append, keys []store.Key, indexes []int,
) {
	topic, partitions := "", 0
	for _, i := range indexes {
		if name := items[i].Partition.Topic; name != topic {
			topic, partitions = name, s.countPartitions(ctx, st, name)
		}
		moveToPartitionOfKey(&items[i], &keys[i], partitions)
	}
}

// countPartitions returns how many partitions an append will find in a topic. It returns 0 if the lookup fails, whose
// error the commit then reports.
func (s *Server) countPartitions(ctx context.Context, st store.Engine, topic string) int {
	t, err := s.resolveAppendTopic(ctx, st, store.Partition{Topic: topic, Number: -1})
	if err != nil {
		return 0
	}
	return t.Partitions
}

// moveToPartitionOfKey leaves an append with an expected offset alone, because that belongs to the client's partition.
func moveToPartitionOfKey(a *store.Append, key *store.Key, partitions int) {
	if a.ExpectedOffset != nil || partitions == 0 {
		return
	}

	a.Partition.Number, a.RoutedWith = 0, partitions
	if partitions > 1 {
		a.Partition.Number = batch.KeyPartition(routingKey(a, key), partitions)
	}
}

// canRouteAgain reports whether a write has stored nothing because partitions were added after the server had routed it,
// and can be moved as a whole. Records with idempotency keys of their own may now belong in different partitions, so
// their sender gets the error, which is retryable.
func canRouteAgain(u *store.Unit, err error) bool {
	staysTogether := u.RecordKeys == nil || len(u.RecordKeys.Texts) == 1
	return staysTogether && errors.Is(err, store.ErrRoutingOutdated)
}

// routeAgain moves a write's only append to the partition that its key has now.
func routeAgain(ctx context.Context, st store.Engine, u *store.Unit) error {
	a := &u.Appends[0]
	t, err := st.Topic(ctx, a.Partition.Topic)
	if err != nil {
		return err
	}

	moveToPartitionOfKey(a, u.Key, t.Partitions)
	return nil
}

// routingKey returns the text whose hash chooses the partition: the first record's key, or else the idempotency key.
func routingKey(a *store.Append, key *store.Key) []byte {
	if recordKey := firstRecordKey(&a.Batch); recordKey != nil || key == nil {
		return recordKey
	}
	return []byte(key.Text)
}

// firstRecordKey returns the key of a verified batch's first record, or nil if that has none.
func firstRecordKey(b *batch.Batch) []byte {
	var records batch.Reader
	var first batch.Record
	if records.ResetVerified(b.Bytes) != nil {
		return nil
	}
	if _, err := records.Next(&first); err != nil {
		return nil
	}
	return first.Key
}
