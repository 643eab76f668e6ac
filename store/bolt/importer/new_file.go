package importer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"os"
	"slices"

	"github.com/tidwall/btree"
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/sequence"
)

// This file writes disk format 1, which store/bolt/FORMAT.md describes.

var newBuckets = []string{
	"meta", "topics", "partitions", "segments", "batches", "history", "snapshots", "chunks",
	"owners", "garbage", "names", "consumers", "keys",
}

const (
	pieceLen = 8152
	chunkLen = 64 << 10
	// maxTxBytes is the approximate memory limit for the rows of one write transaction. Each row counts as its
	// length plus rowOverheadBytes.
	maxTxBytes       = 4 << 20
	rowOverheadBytes = 128
)

// Topic, partition and segment rows use the same JSON in the legacy layout and in format 1, except that legacy
// rows lack some fields.
type (
	topicRow struct {
		ID        string       `json:"id"`
		UIDs      []int64      `json:"uids"`
		Config    store.Config `json:"config"`
		Version   int64        `json:"version"`
		CreatedAt int64        `json:"createdAt"`
	}
	partitionRow struct {
		Earliest int64 `json:"earliest"`
	}
	segmentRow struct {
		CreatedAt int64 `json:"createdAt"`
		Next      int64 `json:"next"`
		Bytes     int64 `json:"bytes"`
		Batches   int64 `json:"batches"`
		LastAt    int64 `json:"lastAt"`
		Events    int64 `json:"events"`
	}
)

// jsonObject holds a JSON row that the importer writes but never reads, and that therefore needs no struct.
type jsonObject map[string]any

// producerTable holds the state of every producer in one partition, including the tombstones of expired
// producers.
type producerTable struct {
	states btree.Map[int64, *sequence.State]
	floor  tombstoneFloor
}

// A tombstoneFloor replaces the individual tombstones of long-expired producers, to save space. Every unknown
// producer whose ID is less than Below counts as expired, with an epoch of at most Epoch.
type tombstoneFloor struct {
	Below int64 `json:"below"`
	Epoch int64 `json:"epoch"`
	At    int64 `json:"at"`
}

// state returns the state of the producer with the given ID. As in package bolt, an unknown ID that is less
// than ps.floor.Below counts as expired, because its tombstone may have been dropped to save space.
func (ps *producerTable) state(id int64) sequence.State {
	if st, ok := ps.states.Get(id); ok {
		return *st
	}
	if id < ps.floor.Below {
		return sequence.Tombstone(ps.floor.Epoch, 0, ps.floor.At)
	}
	return sequence.State{}
}

func (ps *producerTable) set(id int64, st sequence.State) { ps.states.Set(id, &st) }

// convertedFileWriter buffers rows for the converted file, and writes them in transactions of limited size. After the
// first error it writes nothing more.
type convertedFileWriter struct {
	db       *bbolt.DB
	rows     []pendingRow
	size     int
	written  int64
	progress func(written int64) error // called in each write transaction; an error aborts the transaction
	err      error
}

type pendingRow struct {
	bucket     string
	key, value []byte
}

// createConvertedFile creates the new bbolt file and its buckets. Syncing is deferred until the file is complete,
// because an incomplete file is never used.
func createConvertedFile(path string, progress func(written int64) error) (*convertedFileWriter, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		PageSize:     boltfile.PageSize,
		FreelistType: bbolt.FreelistMapType,
		NoSync:       true,
		NoGrowSync:   true,
	})
	if err != nil {
		return nil, err
	}

	f := &convertedFileWriter{db: db, progress: progress}
	f.err = db.Update(func(tx *bbolt.Tx) (err error) {
		for _, name := range newBuckets {
			_, errCreate := tx.CreateBucket([]byte(name))
			err = errors.Join(err, errCreate)
		}
		return err
	})
	return f, nil
}

func (f *convertedFileWriter) put(bucket string, k, v []byte) {
	f.rows = append(f.rows, pendingRow{bucket, k, v})
	f.written += int64(len(k) + len(v))
	f.size += len(k) + len(v) + rowOverheadBytes
	if f.size >= maxTxBytes {
		f.flush()
	}
}

func (f *convertedFileWriter) flush() {
	if f.err == nil {
		f.err = f.db.Update(func(tx *bbolt.Tx) error {
			for _, r := range f.rows {
				b := tx.Bucket([]byte(r.bucket))
				b.FillPercent = 1 // rows arrive in key order, so pages can be filled completely
				if err := b.Put(r.key, r.value); err != nil {
					return err
				}
			}
			boltfile.Release(tx)
			return f.progress(f.written)
		})
	}

	clear(f.rows)
	f.rows, f.size = f.rows[:0], 0
}

// finish writes the remaining buffered rows, and closes and syncs the file.
func (f *convertedFileWriter) finish() error {
	f.flush()
	// Commit a second time, so that both of bbolt's alternating meta pages refer to the complete data.
	f.flush()
	if f.err != nil {
		return f.err
	}

	// Sync through a second file handle after closing the database. bbolt's Close does not sync, and on Windows
	// the file must be unmapped before the sync.
	file, err := os.OpenFile(f.db.Path(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.db.Close(), file.Sync(), file.Close())
}

func (f *convertedFileWriter) putWithChecksum(bucket string, k, v []byte) {
	f.put(bucket, k, binary.BigEndian.AppendUint32(v, rowChecksum(k, v)))
}

func (f *convertedFileWriter) putJSON(bucket string, k []byte, row any) {
	v, err := json.Marshal(row)
	if err != nil {
		f.err = err
	}
	f.putWithChecksum(bucket, k, v)
}

func (f *convertedFileWriter) putBatch(uid, offset int64, b []byte) {
	n := uint32(0)
	for piece := range slices.Chunk(b, pieceLen) {
		k := encodeKey(uid, offset)
		if n > 0 {
			k = binary.BigEndian.AppendUint32(k, n)
		}
		f.put("batches", k, piece)
		n++
	}
}

// putProducerSnapshot writes a snapshot of a partition's producer state. event is the number of the first event
// (an append or a producer expiry) that the snapshot does not include. If sn.Reason is empty, the snapshot is
// used for recovery but not listed to users.
func (f *convertedFileWriter) putProducerSnapshot(uid, event int64, sn *oldProducerSnapshot, ps *producerTable) {
	var chunk []byte
	var first, size, live int64
	var crc uint32
	flush := func() {
		size += int64(len(chunk))
		crc = crc32.Update(crc, castagnoli, chunk)
		f.putWithChecksum("chunks", encodeKey(uid, event, first), chunk)
		chunk = nil
	}

	ps.states.Scan(func(id int64, st *sequence.State) bool {
		if chunk == nil {
			first = id
		}
		if st.Live() {
			live++
		}

		// AppendBinary fails only for the empty state of an unknown producer, which the table never holds.
		chunk, _ = st.AppendBinary(appendUvarints(chunk, id))
		if len(chunk) >= chunkLen {
			flush()
		}
		return true
	})
	if chunk != nil {
		flush()
	}

	f.putJSON("snapshots", encodeKey(uid, sn.offset), jsonObject{
		"createdAt": sn.CreatedAt,
		"reason":    sn.Reason,
		"events":    event,
		"producers": live,
		"bytes":     size,
		"crc":       crc,
		"cut":       ps.floor,
	})
}

func encodeBatchEvent(h *batchHeader) []byte {
	const kind = 1
	var flags int64
	if h.idempotent {
		flags = 1
	}

	b := append(appendUvarints(make([]byte, 0, 64), kind, h.arrivalTime, flags, int64(h.Count), h.length), h.crc[:]...)
	if h.idempotent {
		b = append(appendUvarints(b, h.pid, h.Epoch, h.BaseSeq), h.Digest[:]...)
	}
	return b
}

func encodeProducerExpiryEvent(m *producerExpiryEntry) []byte {
	const kind = 2
	return appendUvarints(nil, kind, m.at, m.pid)
}

func appendUvarints(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}
