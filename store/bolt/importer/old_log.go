package importer

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
)

// stagedBatchRow is a batch in the legacy "tail" bucket, where the legacy engine staged the newest batches before
// moving them to the main buckets.
type stagedBatchRow struct{ key, header, batch []byte }

// readStagedBatches returns the recent batches staged in the legacy "tail" bucket, by partition UID. The bucket holds
// at most 1,024 rows.
func (f oldFileReader) readStagedBatches() (map[int64][]stagedBatchRow, error) {
	const keyLen, numberOffset, batchKeyOffset = 32, 8, 12

	all := map[int64][]stagedBatchRow{}
	rows := uint32(0)
	for k, v := range f.rows("tail", nil, nil) {
		rows++
		value := fieldReader{rest: v}
		n := int(value.readUvarint(math.MaxInt32))
		isKeyIntact := len(k) == keyLen && verifyAndStripChecksum(nil, k) != nil
		if !isKeyIntact || binary.BigEndian.Uint32(k[numberOffset:]) != rows || n > len(value.rest) {
			return nil, newCorruptionError("row %d of the tail", rows)
		}

		uid := int64At(k, batchKeyOffset)
		all[uid] = append(all[uid], stagedBatchRow{
			key:    k[batchKeyOffset : keyLen-checksumLen],
			header: value.rest[:n],
			batch:  value.rest[n:],
		})
	}

	if b := f.tx.Bucket([]byte("tail")); b != nil && b.Sequence() != uint64(rows) {
		return nil, newCorruptionError("the tail has %d rows and should have %d", rows, b.Sequence())
	}
	return all, nil
}

// iterateBatches iterates over a partition's batches from the given offset: first those in the main buckets,
// then the newer ones in staged. It yields each batch's header, or nil if the header is corrupt, and a function
// that reads the batch.
func (f oldFileReader) iterateBatches(uid, from int64, staged []stagedBatchRow) iter.Seq2[*batchHeader, func() []byte] {
	decode := func(k, v []byte) *batchHeader {
		if h, ok := decodeBatchHeader(k, v); ok {
			return &h
		}
		return nil
	}

	return func(yield func(*batchHeader, func() []byte) bool) {
		for k, v := range f.rows("headers", encodeKey(uid), encodeKey(uid, from)) {
			if !yield(decode(k, v), func() []byte { return f.readBatch(k) }) {
				return
			}
		}
		for _, r := range staged {
			if int64At(r.key, 8) >= from && !yield(decode(r.key, r.header), func() []byte { return r.batch }) {
				return
			}
		}
	}
}

// readBatch returns the batch whose header has the key k. A large batch is reassembled from several rows, whose
// keys all start with k.
func (f oldFileReader) readBatch(k []byte) []byte {
	var pieces [][]byte
	for _, piece := range f.rows("batches", k, k) {
		pieces = append(pieces, piece)
	}
	if len(pieces) == 1 {
		return pieces[0]
	}
	return bytes.Join(pieces, nil)
}
