package bookmark

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/oncelog/oncelog/store/batch"
)

// A Checksum is the CRC-32C of a sequence of records, each encoded as in the records section of a version 1 batch:
// a flags byte, any explicit timestamp, and the key, value and headers with their lengths. That encoding has nothing
// that depends on where a batch ends. The zero value is the checksum of no records.
type Checksum uint32

// These are the bits of a record's flags byte.
const (
	hasKey = 1 << iota
	isTombstone
	hasTimestamp
	hasHeaders
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WithBatch returns the checksum of c's records followed by those of b. It makes one pass over bytes that are
// already encoded, which is much faster than adding the records one by one.
func (c Checksum) WithBatch(b batch.Batch) Checksum {
	return c.withBytes(b.Bytes[batch.HeaderLen+b.FormsBytes:])
}

func (c Checksum) withBytes(data []byte) Checksum {
	return Checksum(crc32.Update(uint32(c), castagnoli, data))
}

// A Hasher computes the [Checksum] of records that are never put into a batch. It does not copy their values. The
// zero value is ready to use.
type Hasher struct {
	sum     Checksum
	scratch []byte
}

// Sum returns the checksum of the records added so far.
func (h *Hasher) Sum() Checksum { return h.sum }

// Add adds the next record.
func (h *Hasher) Add(r *batch.Record) {
	value := r.Value
	if r.ValueForm == batch.FormJSON && string(bytes.Trim(value, " \t\r\n")) == "null" {
		value = nil // A batch stores JSON null as a tombstone.
	}

	h.scratch = append(h.scratch[:0], 0) // the flags
	if r.Timestamp != batch.NoTimestamp {
		h.scratch[0] |= hasTimestamp
		h.scratch = binary.AppendUvarint(h.scratch, uint64(r.Timestamp))
	}
	if r.Key != nil {
		h.scratch[0] |= hasKey
		h.scratch = appendWithLength(h.scratch, r.Key)
	}
	if value == nil {
		h.scratch[0] |= isTombstone
	} else {
		h.scratch = binary.AppendUvarint(h.scratch, uint64(len(value)))
	}
	if len(r.Headers) > 0 {
		h.scratch[0] |= hasHeaders
	}

	h.sum = h.sum.withBytes(h.scratch).withBytes(value)
	h.addHeaders(r.Headers)
}

func (h *Hasher) addHeaders(headers []batch.Header) {
	if len(headers) == 0 {
		return
	}

	h.scratch = binary.AppendUvarint(h.scratch[:0], uint64(len(headers)))
	for _, header := range headers {
		h.scratch = appendWithLength(h.scratch, header.Name)
		h.scratch = appendWithLength(h.scratch, header.Value)
	}
	h.sum = h.sum.withBytes(h.scratch)
}

func appendWithLength[T []byte | string](out []byte, data T) []byte {
	return append(binary.AppendUvarint(out, uint64(len(data))), data...)
}
