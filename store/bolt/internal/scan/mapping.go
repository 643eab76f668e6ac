package scan

import (
	"math/bits"
	"slices"
	"unsafe"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/page"
)

// A mapping is bbolt's memory map of its file. It is valid until the transaction commits or ends.
type mapping struct {
	bytes     []byte // empty on systems that take no hints
	pageShift int    // the page size as a power of two
}

func mappingOf(tx *bbolt.Tx) mapping {
	info := tx.DB().Info()
	m := mapping{pageShift: bits.Len(uint(info.PageSize)) - 1}
	if takesHints {
		m.bytes = unsafe.Slice((*byte)(unsafe.Add(nil, info.Data)), tx.Size()) //nolint:gosec // not Go's memory
	}
	return m
}

func (m mapping) pageSize() int { return 1 << m.pageShift }

// offsetOf returns where a key or a value begins in the file. One that the transaction has written is not mapped.
func (m mapping) offsetOf(b []byte) (offset uintptr, isMapped bool) {
	offset = addressOf(b) - addressOf(m.bytes)
	return offset, offset < uintptr(len(m.bytes))
}

func addressOf(b []byte) uintptr {
	return uintptr(unsafe.Pointer(unsafe.SliceData(b))) //nolint:gosec // the address is only compared
}

// pageOf returns the ID of the page in which a key begins. bbolt does not tell which leaf a cursor is in.
func (m mapping) pageOf(key []byte) (id uintptr, isMapped bool) {
	offset, isMapped := m.offsetOf(key)
	return offset >> m.pageShift, isMapped
}

// leaves returns up to limit leaves of a bucket that may hold the keys [from, to).
func (m mapping) leaves(b *bbolt.Bucket, from, to []byte, limit int) (ids []uint64) {
	tree := page.Tree{File: m.bytes, PageSize: int64(m.pageSize()), Root: uint64(b.Root())}

	// Ignore a branch page that the disk cannot read. The scan may never get that far, and fails by itself if it does.
	_ = boltfile.Read(func() error {
		ids = tree.Leaves(from, to, limit)
		return nil
	})
	return ids
}

// advise gives the kernel a hint about some pages. It sorts ids.
func (m mapping) advise(ids []uint64, hint func(pages []byte)) {
	for offset, length := range page.Extents(ids, int64(m.pageSize())) {
		hint(m.bytes[offset:][:length])
	}
}

// requestValue starts to read the pages of a value.
func (m mapping) requestValue(v []byte) {
	offset, isMapped := m.offsetOf(v)
	if !isMapped {
		return
	}

	start := int(offset) &^ (m.pageSize() - 1)
	end := min(int(offset)+min(len(v), maxWindowBytes), len(m.bytes)) // a corrupt row can claim any length
	for piece := range slices.Chunk(m.bytes[start:end], page.MaxRequestBytes) {
		startReading(piece)
	}
}
