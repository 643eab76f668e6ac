// Package page decodes the pages of a bbolt file, and checks every bound as it does so. bbolt itself trusts its
// pages, and offers no access to them.
//
// check.go verifies the structure of a file, salvage.go reads the rows of a damaged one, and leaves.go finds the pages
// that a scan should prefetch.
package page

import (
	"encoding/binary"
	"fmt"
)

// DefaultSize is the page size of new bbolt files, in bytes. With 1 KiB records, it makes the file 20% smaller
// than bbolt's default of 4 KiB does, and the server uses 10% less CPU time.
const DefaultSize = 32 << 10

// These constants describe bbolt's page layout, as defined in its package internal/common. Fields are in the
// machine's native byte order.
const (
	HeaderLen = 16 // field sizes in bytes: id 8, flags 2, count 2, overflow 4
	// ElementLen is the size of an element. Its fields take these bytes: pos 4, ksize 4 and page 8 in a branch;
	// flags 4, pos 4, ksize 4 and vsize 4 in a leaf.
	ElementLen = 16
)

// These are the values of [Header.Flags].
const (
	Branch   = 0x01
	Leaf     = 0x02
	Freelist = 0x10
)

// Exists reports whether a file of pageCount pages has a page with the given ID, other than its two meta pages.
func Exists(id, pageCount uint64) bool { return id >= 2 && id < pageCount }

// A Header is the start of a page.
type Header struct {
	ID       uint64
	Flags    uint16
	Count    int    // number of elements
	Overflow uint64 // number of following pages that belong to this one
}

// DecodeHeader decodes the first HeaderLen bytes of a page.
func DecodeHeader(b []byte) Header {
	return Header{
		ID:       binary.NativeEndian.Uint64(b),
		Flags:    binary.NativeEndian.Uint16(b[8:]),
		Count:    int(binary.NativeEndian.Uint16(b[10:])),
		Overflow: uint64(binary.NativeEndian.Uint32(b[12:])),
	}
}

// Length returns the size of the page with its overflow pages. It fails unless those lie within the file, and have
// room for the elements. The page itself must exist.
func (h Header) Length(pageSize int64, pageCount uint64) (int64, error) {
	if h.Overflow >= pageCount-h.ID {
		return 0, fmt.Errorf("it continues for %d pages", h.Overflow)
	}

	length := int64(1+h.Overflow) * pageSize
	if ElementOffset(h.Count) > length && h.Flags != Freelist {
		return 0, fmt.Errorf("it has %d elements on %d pages", h.Count, 1+h.Overflow)
	}
	return length, nil
}

// An Element is an entry in a branch page or a leaf page. Its offsets count from the start of the page.
type Element struct {
	KeyOffset   int64
	ValueOffset int64  // the end of the key
	ValueSize   int64  // leaf pages only
	Flags       uint32 // marks a nested bucket; leaf pages only
	Child       uint64 // branch pages only
}

// ElementOffset returns where element i begins in its page.
func ElementOffset(i int) int64 { return HeaderLen + int64(i)*ElementLen }

// DecodeElement decodes element i of the page from its ElementLen bytes. It fails unless the element's key and
// value lie within the page's length.
func (h Header) DecodeElement(i int, b []byte, length int64) (Element, error) {
	field := func(n int) int64 { return int64(binary.NativeEndian.Uint32(b[4*n:])) }

	var e Element
	distance, keySize := field(0), field(1)
	if h.Flags == Leaf {
		distance, keySize = field(1), field(2)
		e.Flags = uint32(field(0))
		e.ValueSize = field(3)
	} else {
		e.Child = binary.NativeEndian.Uint64(b[8:])
	}
	e.KeyOffset = ElementOffset(i) + distance
	e.ValueOffset = e.KeyOffset + keySize

	if e.ValueOffset > length {
		return Element{}, fmt.Errorf("%d bytes at %d lie outside", keySize, e.KeyOffset)
	}
	if e.ValueOffset+e.ValueSize > length {
		return Element{}, fmt.Errorf("a value of %d bytes lies outside", e.ValueSize)
	}
	return e, nil
}
