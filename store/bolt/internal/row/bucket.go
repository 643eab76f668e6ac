package row

import "go.etcd.io/bbolt"

// Bucket is a bucket of the file. The journal refers to it by this number.
type Bucket byte

// The buckets. FORMAT.md has their keys and values.
const (
	InMeta       Bucket = iota // name → a row about the whole store
	InTopics                   // name → topicRow
	InPartitions               // uid → partitionRow
	InSegments                 // uid, base offset → segmentRow
	InBatches                  // uid, base offset → encoded batch or pack, or the first piece of a long one
	InHistory                  // uid, offset, number → event
	InSnapshots                // uid, offset → snapshotRow
	InChunks                   // uid, offset, number → encoded producers
	InOwners                   // first producer id → ownerRow
	InGarbage                  // number → garbageRow
	InNames                    // name → nameRow
	InConsumers                // uid, name → positionRow
	InKeys                     // see package keyindex
	InSettings                 // uid, hash of the name → name and value
	InErased                   // uid, first offset → end of a range of erased records
	InUpkeep                   // uid → upkeepRow
	InStreams                  // uid → streamRow of a Durable Stream
	InWriters                  // uid, hash of a producer's id → its last write to a Durable Stream
	Buckets                    // how many there are
)

var bucketNames = [Buckets][]byte{
	[]byte("meta"), []byte("topics"), []byte("partitions"), []byte("segments"), []byte("batches"),
	[]byte("history"), []byte("snapshots"), []byte("chunks"), []byte("owners"), []byte("garbage"),
	[]byte("names"), []byte("consumers"), []byte("keys"), []byte("settings"), []byte("erased"),
	[]byte("upkeep"), []byte("streams"), []byte("writers"),
}

// String returns the name of the bucket in the file.
func (b Bucket) String() string { return string(bucketNames[b]) }

// MakeBuckets creates the buckets that a file lacks.
func MakeBuckets(tx *bbolt.Tx) error {
	for _, name := range bucketNames {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

// Of returns the bucket, or nil if the file has a format without it.
func (b Bucket) Of(tx *bbolt.Tx) *bbolt.Bucket { return tx.Bucket(bucketNames[b]) }

// Each visits the rows of the bucket. In a format without the bucket, there are none.
func (b Bucket) Each(tx *bbolt.Tx, visit func(k, v []byte) error) error {
	if rows := b.Of(tx); rows != nil {
		return rows.ForEach(visit)
	}
	return nil
}

// Full is the fill percent of buckets whose keys are written in order. The default would leave half of each
// page empty.
const Full = 1
