package request

import "hash/crc32"

// maxDigestedBytes is how much of a body is checksummed, so that a large append costs no more than a few microseconds.
const maxDigestedBytes = 64 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// bodyDigest accumulates the length of a request body and a checksum of its beginning.
type bodyDigest struct {
	length   uint64
	checksum uint32
}

// Write implements [io.Writer]. It never fails.
func (d *bodyDigest) Write(p []byte) (int, error) {
	if d.length < maxDigestedBytes {
		d.checksum = crc32.Update(d.checksum, castagnoli, p[:min(uint64(len(p)), maxDigestedBytes-d.length)])
	}
	d.length += uint64(len(p))
	return len(p), nil
}

// BodyDigest returns a checksum of the request body, or 0 if the body is empty or has not been fully read.
// Status-page alerts use it to recognise the retry of a rejected request. It is too weak to deduplicate
// records.
func (x *Exchange) BodyDigest() uint64 {
	if !x.body.isFullyRead() {
		return 0
	}
	return x.body.digest.length<<32 | uint64(x.body.digest.checksum)
}
