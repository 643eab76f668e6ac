package importer

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
)

// logTailRow is one of the newest batches of a partition, which a running server had not yet moved to their place.
type logTailRow struct{ key, header, batch []byte }

// readLogTail returns the rows of the tail by partition. There are at most 1,024.
func (f oldFileReader) readLogTail() (map[int64][]logTailRow, error) {
	const keyLen, numberOffset, batchKeyOffset = 32, 8, 12
	all, rows := map[int64][]logTailRow{}, uint32(0)
	for k, v := range f.rows("tail", nil, nil) {
		rows++
		value := fieldReader{rest: v}
		n := int(value.readUvarint(math.MaxInt32))
		if len(k) != keyLen || verifyAndStripChecksum(nil, k) == nil || binary.BigEndian.Uint32(k[numberOffset:]) != rows || n > len(value.rest) {
			return nil, newCorruptionError("row %d of the tail", rows)
		}
		uid := int64At(k, batchKeyOffset)
		all[uid] = append(all[uid], logTailRow{k[batchKeyOffset : keyLen-checksumLen], value.rest[:n], value.rest[n:]})
	}
	if b := f.tx.Bucket([]byte("tail")); b != nil && b.Sequence() != uint64(rows) {
		return nil, newCorruptionError("the tail has %d rows and should have %d", rows, b.Sequence())
	}
	return all, nil
}

// iterateBatches iterates over the headers of a partition from an offset on, including its part of the tail. With each comes
// a function that returns the batch. A damaged header is nil.
func (f oldFileReader) iterateBatches(uid, from int64, tail []logTailRow) iter.Seq2[*batchHeader, func() []byte] {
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
		for _, r := range tail {
			if int64At(r.key, 8) >= from && !yield(decode(r.key, r.header), func() []byte { return r.batch }) {
				return
			}
		}
	}
}

// readBatch joins the pieces of a batch, whose keys start with that of its header.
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
