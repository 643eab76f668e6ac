package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// A transaction with an idempotency key saves its result, so that a retry gets the same response. The result is
// stored as offset metadata in a consumer group, in one of two ways:
//
//   - A transaction that commits a consumer's position uses one fixed group for that consumer, which keeps only the
//     latest results. Workers invent a key for each transaction, so a group for each key would fill the brokers'
//     heap. Forgetting a result is safe, because the consumer's position already keeps the transaction from being
//     applied twice.
//   - Any other transaction has a group of its own, because only its key can reveal a retry.

// resultGroupPrefix begins the names of all groups that hold results.
const resultGroupPrefix = "oncelog-key-"

const (
	// maxRecentResults is how many results a consumer's group keeps for each partition.
	maxRecentResults = 5
	// maxOffsetMetadataBytes is the default of the broker setting offset.metadata.max.bytes.
	maxOffsetMetadataBytes = 4096
)

// A transactionResult records what an atomic write with an idempotency key has stored.
type transactionResult struct {
	Key        string `json:",omitzero"` // a hash of the key and its owner; only in a consumer's group
	Shape      string // a hash of the write's offset commits, topic IDs and record counts
	Payload    string // a hash of the content of all batches
	AppendedAt int64  // the arrival time, in Unix milliseconds
	Partitions []int
	Offsets    []int64
}

// hashIdempotencyKey returns a short string that identifies the idempotency key of u and its owner.
func hashIdempotencyKey(u *store.Unit) string {
	return shortHash(fmt.Appendf(nil, "%q %q", u.KeyOwner(), u.Key.Text))
}

// resultGroupOfKey returns the name of the group that holds only the result of u.
func resultGroupOfKey(u *store.Unit) string { return resultGroupPrefix + hashIdempotencyKey(u) }

// loadResultOfKey returns the result that is saved in the group of u's idempotency key, or nil if there is none.
func (s *Store) loadResultOfKey(ctx context.Context, u *store.Unit) (*transactionResult, error) {
	offsets, err := s.readGroupOffsets(ctx, resultGroupOfKey(u), "")
	copies := offsets.Sorted()
	if err != nil || len(copies) == 0 {
		return nil, err
	}

	var result transactionResult
	return &result, json.Unmarshal([]byte(copies[0].Metadata), &result)
}

// saveResultOfKey saves the result of u in the group of its idempotency key. It saves a copy under each topic that
// was written to, because Kafka deletes committed offsets together with their topic.
func (t *transaction) saveResultOfKey(ctx context.Context, u *store.Unit, result transactionResult) error {
	byTopic := map[string]groupOffset{}
	for i := range u.Appends {
		p := u.Appends[i].Partition
		byTopic[p.Topic] = groupOffset{partition: p, metadata: result}
	}
	return t.saveGroupOffsets(ctx, resultGroupOfKey(u), slices.Collect(maps.Values(byTopic))...)
}

// recentResults holds the results of a consumer's latest transactions. Each is saved under the partition of its first
// offset commit. Kafka deletes them together with the topic, or after offsets.retention.minutes.
type recentResults struct {
	group       string
	byPartition map[store.Partition][]transactionResult // oldest first
	changed     map[store.Partition]bool
	reserved    map[string]bool // the hashed keys of this transaction's writes
}

// loadRecentResults returns the results of the transaction's consumer. It reads them only once.
func (t *transaction) loadRecentResults(ctx context.Context, topic, consumer string) (*recentResults, error) {
	if t.recentResults != nil {
		return t.recentResults, nil
	}

	r := &recentResults{
		group:       resultGroupPrefix + "consumer-" + shortHash([]byte(topic+"/"+consumer)),
		byPartition: map[store.Partition][]transactionResult{},
		changed:     map[store.Partition]bool{},
		reserved:    map[string]bool{},
	}

	offsets, err := t.readGroupOffsets(ctx, r.group, topic)
	for _, o := range offsets.Sorted() {
		var results []transactionResult
		err = cmp.Or(err, json.Unmarshal([]byte(o.Metadata), &results))
		r.byPartition[store.Partition{Topic: topic, Number: int(o.Partition)}] = results
	}
	if err != nil {
		return nil, err
	}

	t.recentResults = r
	return r, nil
}

// reserve notes that this transaction is going to add the result of u.
func (r *recentResults) reserve(u *store.Unit) { r.reserved[hashIdempotencyKey(u)] = true }

func (r *recentResults) isReserved(u *store.Unit) bool { return r.reserved[hashIdempotencyKey(u)] }

// find returns the result of the transaction that had the same idempotency key as u, or nil if there is none.
func (r *recentResults) find(u *store.Unit) *transactionResult {
	key := hashIdempotencyKey(u)
	for _, results := range r.byPartition {
		for i := range results {
			if results[i].Key == key {
				return &results[i]
			}
		}
	}
	return nil
}

// add remembers the result of u, and forgets the oldest results of the partition as far as necessary.
func (r *recentResults) add(u *store.Unit, result transactionResult) {
	result.Key = hashIdempotencyKey(u)
	p := u.Positions[0].Partition

	results := append(slices.Clone(r.byPartition[p]), result)
	for len(results) > maxRecentResults || !fitsInOffsetMetadata(results) {
		results = results[1:]
	}
	r.byPartition[p], r.changed[p] = results, true
}

func fitsInOffsetMetadata(results []transactionResult) bool {
	encoded, _ := json.Marshal(results) // strings and numbers can always be encoded
	return len(encoded) <= maxOffsetMetadataBytes
}

func (t *transaction) saveRecentResults(ctx context.Context) error {
	r := t.recentResults
	var offsets []groupOffset
	for p := range r.changed {
		offsets = append(offsets, groupOffset{partition: p, metadata: r.byPartition[p]})
	}
	return t.saveGroupOffsets(ctx, r.group, offsets...)
}
