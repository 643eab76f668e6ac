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

// metaPage is a meta page of bbolt. The first two pages of a file are meta pages.
type metaPage struct {
	raw        []byte
	fileOffset int64 // its offset
	pageSize   int64
	root       uint64 // the list of buckets
	freelist   uint64
	pageCount  uint64 // number of pages that the file needs
	txID       uint64
}

// Offsets in a meta page.
const (
	metaMagicOffset    = 16
	metaChecksumOffset = 72
	metaEnd            = 80

	boltMagic = 0xED0CDAED
)

// checkNotTruncated fails with errCutOff for a file that has lost its end. bbolt would map it and read beyond
// the end, and the system would kill the process. If the file is not a database, bbolt has a better error.
func checkNotTruncated(f *os.File) error {
	// bbolt reads both meta pages through its map. There an error would leave the file locked.
	if _, err := f.ReadAt(make([]byte, 2*PageSize), 0); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	newest, _ := readNewestMetaPage(f)
	info, err := f.Stat() // now, because a server may be writing
	if err != nil {
		return err
	}
	needs := int64(newest.pageCount) * newest.pageSize
	if info.Size() == 0 { // bbolt would create a new database
		needs = metaEnd
	}
	if info.Size() < needs {
		return fmt.Errorf("%s is %w: it has %d bytes and needs %d", filepath.Base(f.Name()), errTruncated, info.Size(), needs)
	}
	return nil
}

// readNewestMetaPage returns the meta page that bbolt will use. ok is false if there is none.
func readNewestMetaPage(f io.ReaderAt) (newest metaPage, ok bool) {
	newest, ok = readMetaPage(f, 0)
	pageSize := newest.pageSize
	if !ok {
		pageSize = PageSize // the second one may be intact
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
