package importer

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"math"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/sequence"
)

// This file reads the legacy database layout, which is described in store/bolt/FORMAT.md as of commit 32f4bc6.

var errCorrupt = errors.New("the old file is damaged")

// newCorruptionError returns the error for corruption in the legacy file that prevents an upgrade.
func newCorruptionError(format string, args ...any) error {
	return fmt.Errorf("%w: %s (the check command of oncelog 32f4bc6 tells more)",
		errCorrupt, fmt.Sprintf(format, args...))
}

// readOldFormatVersion returns the format version of a legacy database file, or 0 if the legacy engine did not
// write the file.
func readOldFormatVersion(db *bbolt.DB) (format uint64) {
	_ = boltfile.Read(func() error { // a read error leaves the format version at 0
		return db.View(func(tx *bbolt.Tx) error {
			v := oldFileReader{tx}.get("meta", []byte("format"))
			if len(v) == 8 && tx.Bucket([]byte("headers")) != nil {
				format = binary.BigEndian.Uint64(v)
			}
			return nil
		})
	})
	return format
}

// oldFileReader reads rows from a legacy database file. It treats a missing bucket as empty.
type oldFileReader struct{ tx *bbolt.Tx }

func (f oldFileReader) get(bucket string, key []byte) []byte {
	if b := f.tx.Bucket([]byte(bucket)); b != nil {
		return b.Get(key)
	}
	return nil
}

// rows iterates over a bucket's rows, starting at the key from, for as long as their keys have the given
// prefix.
func (f oldFileReader) rows(bucket string, prefix, from []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(k, v []byte) bool) {
		b := f.tx.Bucket([]byte(bucket))
		if b == nil {
			return
		}

		c := b.Cursor()
		for k, v := c.Seek(from); k != nil && bytes.HasPrefix(k, prefix) && yield(k, v); {
			k, v = c.Next()
		}
	}
}

// readCounter reads a counter from the "meta" bucket. It returns 0 if the counter was never written.
func (f oldFileReader) readCounter(name string) (int64, error) {
	v := f.get("meta", []byte(name))
	if v == nil {
		return 0, nil
	}

	if v = verifyAndStripChecksum([]byte(name), v); len(v) != 8 || binary.BigEndian.Uint64(v) > sequence.Max+1 {
		return 0, newCorruptionError("the counter %s", name)
	}
	return int64At(v, 0), nil
}

// In both the legacy layout and the new one, keys consist of big-endian integers, and a row ends with the
// CRC32C of its key and value.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const checksumLen = 4

func encodeKey(numbers ...int64) []byte {
	k := make([]byte, 0, 8*len(numbers))
	for _, n := range numbers {
		k = binary.BigEndian.AppendUint64(k, uint64(n))
	}
	return k
}

// int64At decodes the big-endian integer at a byte offset in k. It returns -1 if k is too short.
func int64At(k []byte, at int) int64 {
	if len(k) < at+8 {
		return -1
	}
	return int64(binary.BigEndian.Uint64(k[at:]))
}

func rowChecksum(k, v []byte) uint32 {
	return crc32.Update(crc32.Checksum(k, castagnoli), castagnoli, v)
}

// verifyAndStripChecksum returns a row's value without its trailing checksum, or nil if the checksum does not
// match.
func verifyAndStripChecksum(k, v []byte) []byte {
	n := len(v) - checksumLen
	if n < 0 || rowChecksum(k, v[:n]) != binary.BigEndian.Uint32(v[n:]) {
		return nil
	}
	return v[:n]
}

// decodeJSONRow verifies a row's checksum and decodes its JSON. It reports whether both succeeded.
func decodeJSONRow(k, v []byte, row any) bool {
	return json.Unmarshal(verifyAndStripChecksum(k, v), row) == nil
}

// fieldReader decodes binary fields one after another from a byte slice. After the first failure, all reads
// return zero.
type fieldReader struct {
	rest   []byte
	failed bool
}

func (f *fieldReader) failUnless(ok bool) {
	if !ok {
		f.rest, f.failed = nil, true
	}
}

// isFullyConsumed reports whether every read succeeded and no bytes remain.
func (f *fieldReader) isFullyConsumed() bool { return !f.failed && len(f.rest) == 0 }

func (f *fieldReader) readFull(b []byte) {
	f.failUnless(len(f.rest) >= len(b))
	if !f.failed {
		f.rest = f.rest[copy(b, f.rest):]
	}
}

// readUvarint reads an unsigned varint, and fails if it exceeds limit. It is also used for single-byte fields,
// because a byte below 128 is a valid varint.
func (f *fieldReader) readUvarint(limit uint64) int64 {
	v, n := binary.Uvarint(f.rest)
	f.failUnless(n > 0 && v <= limit)
	if f.failed {
		return 0
	}
	f.rest = f.rest[n:]
	return int64(v)
}

// readRecordCount reads a batch's record count, which must be positive.
func (f *fieldReader) readRecordCount() int32 {
	n := f.readUvarint(math.MaxInt32)
	f.failUnless(n > 0)
	return int32(n)
}

// batchHeader is the metadata that the legacy engine stored for each batch.
type batchHeader struct {
	offset, length, arrivalTime int64
	crc                         [4]byte
	idempotent                  bool
	pid                         int64
	sequence.Attempt
}

func decodeBatchHeader(k, v []byte) (h batchHeader, ok bool) {
	f := fieldReader{rest: verifyAndStripChecksum(k, v)}
	f.failUnless(f.readUvarint(1) == 1) // the encoding version must be 1

	h.offset = int64At(k, 8)
	h.idempotent = f.readUvarint(1) == 1
	h.Count = f.readRecordCount()
	h.length = f.readUvarint(math.MaxInt32)
	h.arrivalTime = f.readUvarint(sequence.Max)
	f.readFull(h.crc[:])

	if h.idempotent {
		h.pid = f.readUvarint(sequence.Max)
		h.Epoch = f.readUvarint(sequence.Max)
		h.BaseSeq = f.readUvarint(sequence.Max)
		f.readFull(h.Digest[:])
	}
	return h, f.isFullyConsumed()
}

// A producerExpiryEntry is a row of the legacy file's log of producer expiries, the bbolt bucket "marks". It
// records either that a producer expired, or that the tombstones of expired producers were dropped.
type producerExpiryEntry struct {
	offset, number  int64
	expiresProducer bool
	pid, at         int64
}

func decodeProducerExpiry(k, v []byte) (m producerExpiryEntry, ok bool) {
	const kindExpiry, kindCutoff = 1, 2
	f := fieldReader{rest: verifyAndStripChecksum(k, v)}
	m.offset, m.number = int64At(k, 8), int64At(k, 16)

	switch f.readUvarint(kindCutoff) {
	case kindExpiry:
		m.expiresProducer = true
		m.pid = f.readUvarint(sequence.Max)
		m.at = f.readUvarint(sequence.Max)
	case kindCutoff:
		m.at = f.readTombstoneFloor().At
	default:
		return m, false
	}
	return m, f.isFullyConsumed()
}

func (f *fieldReader) readTombstoneFloor() tombstoneFloor {
	return tombstoneFloor{
		Below: f.readUvarint(sequence.Max + 1),
		Epoch: f.readUvarint(sequence.Max),
		At:    f.readUvarint(sequence.Max),
	}
}

// oldProducerSnapshot describes a producer state snapshot in the legacy file. It covers the records below
// offset, and the producer expiry entries numbered below Marks.
type oldProducerSnapshot struct {
	key    []byte
	offset int64

	CreatedAt int64                `json:"createdAt"`
	Reason    store.SnapshotReason `json:"reason"`
	CRC       uint32               `json:"crc"`
	Chunks    uint32               `json:"chunks"`
	Marks     int64                `json:"marks"`
}

// The legacy file has two kinds of producer state snapshots: internal base snapshots, and snapshots that are
// listed to users.
const (
	snapshotKindBase   = 0 // internal snapshot of the producer state at the start of the retained log
	snapshotKindListed = 1
)

// listSnapshots returns the metadata of a partition's snapshots of one kind, in offset order. It skips corrupt
// rows.
func (f oldFileReader) listSnapshots(uid int64, kind byte) (all []oldProducerSnapshot) {
	prefix := append(encodeKey(uid), kind)
	for k, v := range f.rows("snapshots", prefix, prefix) {
		if sn := (oldProducerSnapshot{key: k, offset: int64At(k, len(prefix))}); decodeJSONRow(k, v, &sn) {
			all = append(all, sn)
		}
	}
	return all
}

// loadSnapshot returns the producer state in a snapshot, or nil if the snapshot is corrupt.
func (f oldFileReader) loadSnapshot(sn *oldProducerSnapshot) *producerTable {
	var b []byte
	for n := range sn.Chunks {
		chunk := f.get("chunks", binary.BigEndian.AppendUint32(bytes.Clone(sn.key), n))
		if chunk == nil {
			return nil
		}
		b = append(b, chunk...)
	}

	if crc32.Checksum(b, castagnoli) != sn.CRC {
		return nil
	}
	return decodeSnapshot(b)
}

func decodeSnapshot(b []byte) *producerTable {
	const versionWithFloor = 2

	f := fieldReader{rest: b}
	ps := &producerTable{}
	version := f.readUvarint(versionWithFloor)
	f.failUnless(version > 0)
	if version == versionWithFloor {
		ps.floor = f.readTombstoneFloor()
	}

	for n := f.readUvarint(math.MaxInt32); n > 0 && !f.failed; n-- {
		ps.states.Set(f.readUvarint(sequence.Max), f.readProducerState())
	}
	if !f.isFullyConsumed() {
		return nil
	}
	return ps
}

// readProducerState decodes a producer's state from a legacy snapshot. Package sequence cannot decode it: the
// legacy encoding has the same version byte, but lacks the information about the previous epoch.
func (f *fieldReader) readProducerState() *sequence.State {
	f.failUnless(f.readUvarint(1) == 1)
	expired := f.readUvarint(1) == 1
	epoch := f.readUvarint(sequence.Max)
	next := f.readUvarint(sequence.Max + 1)

	var st sequence.State
	if expired {
		st = sequence.Tombstone(epoch, next, f.readUvarint(sequence.Max))
		return &st
	}

	window := make([]batchHeader, f.readUvarint(sequence.Window))
	for i := range window {
		h := &window[i]
		h.offset = f.readUvarint(sequence.Max)
		h.arrivalTime = f.readUvarint(sequence.Max)
		h.Count = f.readRecordCount()
		f.readFull(h.Digest[:])
		next -= int64(h.Count)
	}
	f.failUnless(len(window) > 0 && next >= 0)

	// The legacy state does not record which batches the producer stored in earlier epochs. Mark the previous
	// epoch as expired, so that a late retry from it is told "outcome unknown" instead of a possibly wrong "not
	// stored".
	if epoch > 0 {
		st = sequence.Tombstone(epoch-1, 0, 0)
	}
	for _, h := range window {
		h.Epoch, h.BaseSeq = epoch, next
		st = st.Apply(h.Attempt, h.offset, h.arrivalTime)
		next += int64(h.Count)
	}
	return &st
}
