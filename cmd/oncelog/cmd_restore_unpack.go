package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/store/bolt"
)

// A packingFormat is a way in which people compress a backup. No backup begins with its magic bytes, because a
// database file begins with zeros.
type packingFormat struct {
	name, magic string
	newReader   func(io.Reader) (io.ReadCloser, error) // nil if the user has to unpack the file
}

var packingFormats = []packingFormat{
	{"gzip", "\x1f\x8b", func(r io.Reader) (io.ReadCloser, error) { return gzip.NewReader(r) }},
	{"zstd", "\x28\xb5\x2f\xfd", newZstdReader},
	{"zstd", "\x50\x2a\x4d\x18", newZstdReader}, // pzstd begins with a skippable frame
	{"xz", "\xfd7zXZ\x00", nil},
	{"bzip2", "BZh", nil},
	{"zip", "PK\x03\x04", nil},
}

func newZstdReader(r io.Reader) (io.ReadCloser, error) {
	const largestWindow = 2 << 30 // that of zstd --long=31
	decoder, err := zstd.NewReader(r, zstd.WithDecoderMaxWindow(largestWindow))
	if err != nil {
		return nil, err
	}
	return decoder.IOReadCloser(), nil
}

// openBackup makes from the backup to restore, and unpacks it if it is compressed. path is empty for standard input.
func (s *restoreSource) openBackup(from io.Reader, path string) error {
	buffered := bufio.NewReader(from)
	s.store = buffered

	start, _ := buffered.Peek(8) // the restore meets the same error again, or calls such a short file damaged
	i := slices.IndexFunc(packingFormats, func(f packingFormat) bool { return bytes.HasPrefix(start, []byte(f.magic)) })
	if i < 0 {
		return nil
	}
	format := packingFormats[i]
	if format.newReader == nil {
		return fmt.Errorf("the backup is compressed with %s; unpack it first, or use gzip or zstd", format.name)
	}

	// "gzip monday.db" leaves the checksum file under its old name.
	if extension := filepath.Ext(path); s.sha256 == nil && (extension == ".gz" || extension == ".zst") {
		if err := s.readChecksumFile(strings.TrimSuffix(path, extension) + checksumFileSuffix); err != nil {
			return err
		}
	}

	r := &unpackingReader{format: format.name, want: s.sha256, packedSum: sha256.New(), unpackedSum: sha256.New()}
	unpacked, err := format.newReader(io.TeeReader(buffered, r.packedSum))
	if err != nil {
		return &exitError{exitDamaged, r.explain(err)}
	}

	s.opened = append(s.opened, unpacked)
	r.unpacked = unpacked
	s.store, s.sha256 = r, nil
	return nil
}

// An unpackingReader reads a compressed backup. It checks the checksum itself, because that may have been computed
// before or after the compression.
type unpackingReader struct {
	format                 string
	unpacked               io.Reader
	want                   *[sha256.Size]byte // nil if there is no checksum file
	packedSum, unpackedSum hash.Hash
}

func (r *unpackingReader) Read(p []byte) (int, error) {
	n, err := r.unpacked.Read(p)
	r.unpackedSum.Write(p[:n])

	switch {
	case err == nil:
		return n, nil
	case !errors.Is(err, io.EOF):
		return n, r.explain(err)
	case r.want != nil && !r.isWanted(r.packedSum) && !r.isWanted(r.unpackedSum):
		return n, fmt.Errorf("%w or incomplete: neither the file nor its unpacked content has the SHA-256 %x",
			bolt.ErrDamaged, *r.want)
	}
	return n, io.EOF
}

func (r *unpackingReader) isWanted(sum hash.Hash) bool { return bytes.Equal(sum.Sum(nil), r.want[:]) }

// explain blames the backup for an error, unless the file could not be read.
func (r *unpackingReader) explain(err error) error {
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	return fmt.Errorf("%w or incomplete: it cannot be unpacked with %s: %w", bolt.ErrDamaged, r.format, err)
}
