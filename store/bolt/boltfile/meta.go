package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"path/filepath"
)

// errTruncated means that a file is shorter than its meta page says.
var errTruncated = errors.New("cut off")

// metaPage is a decoded bbolt meta page. The first two pages of a bbolt file are meta pages, and commits
// alternate between them.
type metaPage struct {
	raw        []byte
	fileOffset int64
	pageSize   int64
	root       uint64 // page ID of the root bucket, which lists all other buckets
	freelist   uint64
	pageCount  uint64 // number of pages that the file must contain
	txID       uint64
}

// These constants are the byte offsets of fields in a bbolt meta page, and the magic number that identifies
// one.
const (
	metaMagicOffset    = 16
	metaChecksumOffset = 72
	metaEnd            = 80

	boltMagic = 0xED0CDAED
)

// checkNotTruncated returns errTruncated if a file is shorter than its meta page says. bbolt would mmap such a
// file and read past its end, which kills the process. A non-empty file that is not a bbolt database passes
// this check, because bbolt reports that case with a better error.
func checkNotTruncated(f *os.File) error {
	// Test that both meta pages are readable. bbolt reads them through its memory map, where an I/O error
	// causes a panic that leaves the file locked.
	if _, err := f.ReadAt(make([]byte, 2*PageSize), 0); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	newest, _ := readNewestMetaPage(f)
	// Get the file size only after reading the meta page. A running server may be growing the file, and an
	// older size compared with a newer meta page would look like truncation.
	info, err := f.Stat()
	if err != nil {
		return err
	}
	needs := int64(newest.pageCount) * newest.pageSize
	// An empty file counts as truncated. Otherwise bbolt would silently initialise it as a new database.
	if info.Size() == 0 {
		needs = metaEnd
	}
	if info.Size() < needs {
		return fmt.Errorf("%s is %w: it has %d bytes and needs %d", filepath.Base(f.Name()), errTruncated, info.Size(), needs)
	}
	return nil
}

// readNewestMetaPage returns the intact meta page with the highest transaction ID, which is the one that bbolt
// will use. ok is false if neither meta page is intact.
func readNewestMetaPage(f io.ReaderAt) (newest metaPage, ok bool) {
	newest, ok = readMetaPage(f, 0)
	pageSize := newest.pageSize
	if !ok {
		// The first meta page is corrupt, so assume the default page size to locate the second.
		pageSize = PageSize
	}
	if second, intact := readMetaPage(f, pageSize); intact && (!ok || second.txID > newest.txID) {
		return second, true
	}
	return newest, ok
}

// readMetaPage reads the meta page at an offset and reports whether it is intact.
func readMetaPage(f io.ReaderAt, offset int64) (m metaPage, ok bool) {
	b := make([]byte, metaEnd)
	if _, err := f.ReadAt(b, offset); err != nil {
		return metaPage{}, false
	}
	sum := fnv.New64a()
	sum.Write(b[metaMagicOffset:metaChecksumOffset])
	if binary.NativeEndian.Uint32(b[metaMagicOffset:]) != boltMagic || binary.NativeEndian.Uint64(b[metaChecksumOffset:]) != sum.Sum64() {
		return metaPage{}, false
	}
	field := func(at int) uint64 { return binary.NativeEndian.Uint64(b[at:]) }
	m = metaPage{raw: b, fileOffset: offset, pageSize: int64(binary.NativeEndian.Uint32(b[24:])), root: field(32), freelist: field(48), pageCount: field(56), txID: field(64)}
	return m, m.pageSize >= metaEnd
}
