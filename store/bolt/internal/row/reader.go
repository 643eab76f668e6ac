package row

import (
	"encoding/binary"
	"math"
)

// Reader decodes binary fields one after another from Rest. Malformed input sets Failed, after which all reads
// return zero values.
type Reader struct {
	Rest   []byte
	Failed bool
}

// Fail marks the input as malformed, and discards the rest of it.
func (r *Reader) Fail() { r.Failed, r.Rest = true, nil }

// Bytes reads n bytes, without copying them.
func (r *Reader) Bytes(n int) []byte {
	if n < 0 || n > len(r.Rest) {
		r.Fail()
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint32 reads a big-endian number of four bytes.
func (r *Reader) Uint32() uint32 {
	if b := r.Bytes(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// Number reads an unsigned varint, and fails if it exceeds limit.
func (r *Reader) Number(limit uint64) int64 {
	v, n := binary.Uvarint(r.Rest)
	if n <= 0 || v > limit {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[n:]
	return int64(v)
}

// Text reads a byte string that is prefixed with its length as a varint.
func (r *Reader) Text() []byte { return r.Bytes(int(r.Number(math.MaxInt32))) }

// AppendText appends text to b, prefixed with its length as a varint.
func AppendText(b, text []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}
