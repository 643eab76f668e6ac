package server

import (
	"context"
	"net/http"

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

// routeByKey moves an append with an idempotency key to the partition of its key, and returns the text that it has
// hashed. It returns nil for an append with an expected offset, because that offset belongs to the client's partition.
func (s *Server) routeByKey(ctx context.Context, st store.Engine, a *store.Append, key *store.Key) []byte {
	if a.ExpectedOffset != nil {
		return nil
	}

	text := firstRecordKey(&a.Batch)
	if text == nil {
		text = []byte(key.Text)
	}

	// A gateway's engine routes the append itself, which saves the requests of a lookup.
	if traits.Of(st).RemoteLookups {
		return text
	}

	// If the topic cannot be looked up, the commit reports why.
	if t, err := s.resolveAppendTopic(ctx, st, store.Partition{Topic: a.Partition.Topic, Number: -1}); err == nil {
		a.Partition.Number = batch.KeyPartition(text, t.Partitions)
	}
	return text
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
