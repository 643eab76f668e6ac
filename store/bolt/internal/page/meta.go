package page

import (
	"encoding/binary"
	"hash/fnv"
	"io"
)

// Meta is a decoded bbolt meta page. The first two pages of a bbolt file are meta pages, and commits
// alternate between them.
type Meta struct {
	Raw        []byte
	FileOffset int64
	PageSize   int64
	root       uint64 // page ID of the root bucket, which lists all other buckets
	freelist   uint64
	PageCount  uint64 // number of pages that the file must contain
	TxID       uint64
}

// These constants are the byte offsets of fields in a bbolt meta page, and the magic number that identifies
// one.
const (
	metaMagicOffset    = 16
	metaChecksumOffset = 72
	MetaLen            = 80

	boltMagic = 0xED0CDAED
)

// ReadNewestMeta returns the intact meta page with the highest transaction ID, which is the one that bbolt
// will use. ok is false if neither meta page is intact.
func ReadNewestMeta(f io.ReaderAt) (newest Meta, ok bool) {
	newest, ok = ReadMeta(f, 0)
	pageSize := newest.PageSize
	if !ok {
		// The first meta page is corrupt, so assume the default page size to locate the second.
		pageSize = DefaultSize
	}

	if second, intact := ReadMeta(f, pageSize); intact && (!ok || second.TxID > newest.TxID) {
		return second, true
	}
	return newest, ok
}

// ReadMeta reads the meta page at an offset and reports whether it is intact.
func ReadMeta(f io.ReaderAt, offset int64) (m Meta, ok bool) {
	b := make([]byte, MetaLen)
	if _, err := f.ReadAt(b, offset); err != nil {
		return Meta{}, false
	}

	sum := fnv.New64a()
	sum.Write(b[metaMagicOffset:metaChecksumOffset])
	hasMagic := binary.NativeEndian.Uint32(b[metaMagicOffset:]) == boltMagic
	if !hasMagic || binary.NativeEndian.Uint64(b[metaChecksumOffset:]) != sum.Sum64() {
		return Meta{}, false
	}

	field := func(at int) uint64 { return binary.NativeEndian.Uint64(b[at:]) }
	m = Meta{
		Raw:        b,
		FileOffset: offset,
		PageSize:   int64(binary.NativeEndian.Uint32(b[24:])),
		root:       field(32),
		freelist:   field(48),
		PageCount:  field(56),
		TxID:       field(64),
	}
	return m, m.PageSize >= MetaLen
}
