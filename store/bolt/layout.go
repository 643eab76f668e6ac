package bolt

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"time"

	jsonv2 "github.com/go-json-experiment/json"
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
)

// bucket is a bucket of the file. The journal refers to it by this number.
type bucket byte

// The buckets. The keys of those in ofPartition begin with the uid of a partition.
const (
	inMeta       bucket = iota // see the keys below
	inTopics                   // name → topicRow
	inPartitions               // uid → partitionRow
	inSegments                 // uid, base offset → segmentRow
	inBatches                  // uid, base offset → encoded batch or pack, or the first piece of a long one
	inHistory                  // uid, offset, number → event
	inSnapshots                // uid, offset → snapshotRow
	inChunks                   // uid, offset, number → encoded producers
	inOwners                   // first producer id → ownerRow
	inGarbage                  // number → garbageRow
	inNames                    // name → nameRow
	inConsumers                // uid, name → positionRow
	inKeys                     // see keyindex.go
	inSettings                 // uid, hash of the name → name and value
	inErased                   // uid, first offset → end of a range of erased records
	inUpkeep                   // uid → upkeepRow
	buckets
)

var bucketNames = [buckets][]byte{
	[]byte("meta"), []byte("topics"), []byte("partitions"), []byte("segments"), []byte("batches"),
	[]byte("history"), []byte("snapshots"), []byte("chunks"), []byte("owners"), []byte("garbage"),
	[]byte("names"), []byte("consumers"), []byte("keys"), []byte("settings"), []byte("erased"),
	[]byte("upkeep"),
}

var ofPartition = []bucket{inSegments, inBatches, inHistory, inSnapshots, inChunks, inConsumers, inErased, inUpkeep}

// of returns the bucket, or nil if the file has a format without it.
func (b bucket) of(tx *bbolt.Tx) *bbolt.Bucket { return tx.Bucket(bucketNames[b]) }

// each visits the rows of the bucket. In a format without the bucket, there are none.
func (b bucket) each(tx *bbolt.Tx, visit func(k, v []byte) error) error {
	if rows := b.of(tx); rows != nil {
		return rows.ForEach(visit)
	}
	return nil
}

// Keys of inMeta.
var (
	keyStore      = []byte("store")      // metaRow
	keyGroup      = []byte("group")      // the last group of the journal that the file has
	keyNextUID    = []byte("nextUID")    // the next partition's uid
	keyClock      = []byte("clock")      // clockRow
	keyGeneration = []byte("generation") // the generation of the newest lease
	keyTokens     = []byte("tokens")     // the file with the access tokens; see PutTokens
	keyErased     = []byte("erased")     // arrival time of the last erasure
)

// metaRow describes the store.
type metaRow struct {
	Format  int    `json:"format"`
	Journal []byte `json:"journal"` // the journal's ID
	// Open means that the journal may have groups that the file does not.
	Open bool `json:"open"`
	// History changes when the store is restored from a backup.
	History uint32 `json:"history"`
	// Backup means that the file must be restored before a server may use it; see adopt.
	Backup bool `json:"backup,omitzero"`
	// Attachment is set if the store has a second copy.
	Attachment *Attachment `json:"attachment,omitzero"`
}

// topicRow is a topic.
type topicRow struct {
	ID         string       `json:"id"`
	UIDs       []uint64     `json:"uids"` // of its partitions, in order
	Config     store.Config `json:"config"`
	Version    int64        `json:"version"`
	CreatedAt  int64        `json:"createdAt"`
	RestoredAt time.Time    `json:"restoredAt,omitzero"`
	ClosedAt   int64        `json:"closedAt,omitzero"`
	UsedAt     int64        `json:"usedAt,omitzero"` // the last use that was no append
}

// partitionRow is a partition.
type partitionRow struct {
	Earliest int64                `json:"earliest"`
	Ended    []store.EndedHistory `json:"ended,omitempty"`
}

// segmentRow is a segment as of the last group in the file.
type segmentRow struct {
	CreatedAt int64  `json:"createdAt"`
	Next      int64  `json:"next"`
	Bytes     int64  `json:"bytes"`
	Batches   int64  `json:"batches"`
	LastAt    int64  `json:"lastAt"` // arrival of the partition's newest batch up to its end
	Events    uint64 `json:"events"` // events of the partition up to the end of the segment
}

// garbageRow is a range of keys to delete from some buckets. To is not part of it.
type garbageRow struct {
	Buckets  []bucket `json:"buckets"`
	From, To []byte
	Bytes    int64 `json:"bytes"` // approximate size of the batches in it
}

const offsetKeyLen = 16

func uidKey(uid uint64) []byte { return binary.BigEndian.AppendUint64(nil, uid) }

func offsetKey(uid uint64, offset int64) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, offsetKeyLen+8), uid)
	return binary.BigEndian.AppendUint64(k, uint64(offset))
}

func eventKey(uid uint64, offset int64, number uint64) []byte {
	return binary.BigEndian.AppendUint64(offsetKey(uid, offset), number)
}

func uidOf(k []byte) uint64   { return binary.BigEndian.Uint64(k) }
func offsetOf(k []byte) int64 { return int64(binary.BigEndian.Uint64(k[8:])) }
func numberOf(k []byte) uint64 {
	return binary.BigEndian.Uint64(k[16:])
}

// hasUID reports whether a key belongs to a partition.
func hasUID(k []byte, uid uint64) bool { return len(k) >= offsetKeyLen && uidOf(k) == uid }

// The pages of bbolt have no checksums, so each row ends with its own: the CRC32C of its key and its
// value. It includes the key, because a flipped bit there would turn the row into a valid one of
// something else.

const sumLen = 4

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errRow     = errors.New("damaged row")
)

func sum(key, v []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, v)
}

// seal appends the checksum of key and v to v.
func seal(key, v []byte) []byte { return binary.BigEndian.AppendUint32(v, sum(key, v)) }

// unseal checks a value that was sealed and returns it without its checksum.
func unseal(key, v []byte) ([]byte, error) {
	n := len(v) - sumLen
	if n < 0 || sum(key, v[:n]) != binary.BigEndian.Uint32(v[n:]) {
		return nil, errRow
	}
	return v[:n], nil
}

// encodeRow encodes a row as JSON. A checkpoint seals it.
func encodeRow(row any) []byte {
	v, err := json.Marshal(row)
	if err != nil {
		panic(err) // rows contain nothing that could fail
	}
	return v
}

// decodeRow decodes a row. This package of JSON takes less than half the time, which counts when a start reads
// several rows for each of very many partitions.
func decodeRow(v []byte, row any) error { return jsonv2.Unmarshal(v, row) }

// readRow reads a row of the file, and reports whether it exists.
func readRow(b *bbolt.Bucket, key []byte, row any) (bool, error) {
	v := b.Get(key)
	if v == nil {
		return false, nil
	}
	v, err := unseal(key, v)
	if err == nil {
		err = json.Unmarshal(v, row)
	}
	return true, err
}

// putRows writes rows. Their keys may come from the same transaction.
func putRows(tx *bbolt.Tx, rows []row) error {
	for _, r := range rows {
		if err := r.bucket.of(tx).Put(bytes.Clone(r.key), seal(r.key, r.value)); err != nil {
			return err
		}
	}
	return nil
}

func millis(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
