package repair

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/layout"
	"github.com/oncelog/oncelog/store/bolt/internal/page"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A Source is a data directory that may be damaged. It is only read.
type Source struct {
	dir   string
	file  *os.File
	pages *page.Salvager
	log   salvagedLog

	meta          map[string][]byte // the intact rows of the bucket "meta"
	isMetaDamaged bool
}

// Open opens the bbolt file in dir, and decodes the store's metadata row into meta. The caller must call Close.
func Open(dir string, meta any) (*Source, error) {
	file, err := os.Open(filepath.Join(dir, disk.FileName))
	if err != nil {
		return nil, err
	}

	s := &Source{dir: dir, file: file, meta: map[string][]byte{}}
	if err := s.readMeta(meta); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return s, nil
}

func (s *Source) readMeta(into any) error {
	info, err := s.file.Stat()
	if err != nil {
		return err
	}
	if s.pages, err = page.NewSalvager(s.file, info.Size()); err != nil {
		return err
	}

	s.isMetaDamaged, err = s.eachValidRow(row.InMeta, func(k, sealed []byte) error {
		s.meta[string(k)] = withoutSum(sealed)
		return nil
	})
	if err != nil {
		return err
	}
	if s.meta[layout.KeyStore] == nil {
		return errors.New("the description of the store is lost")
	}
	return json.Unmarshal(s.meta[layout.KeyStore], into)
}

// Close closes the source's files.
func (s *Source) Close() error { return errors.Join(s.file.Close(), s.log.close()) }

// Size returns the number of bytes that the pages of the bbolt file take.
func (s *Source) Size() int64 { return s.pages.Size() }

// HasBucket reports whether the file's list of buckets has an entry for b.
func (s *Source) HasBucket(b row.Bucket) bool { return s.pages.HasBucket(b.String()) }

// HiddenProblems describes damage that an integrity check can miss: rows whose absence contradicts no other row, and
// signs that the end of the write-ahead log is lost. Call ReadLog first.
func (s *Source) HiddenProblems() ([]string, error) {
	problems := slices.Clone(s.log.problems)
	for b, warning := range lossWarnings {
		if warning == "" {
			continue
		}

		lostRows, err := s.eachValidRow(row.Bucket(b), func(_, _ []byte) error { return nil })
		if err != nil {
			return nil, err
		}
		if lostRows {
			problems = append(problems, fmt.Sprintf("bucket %q has a damaged page", row.Bucket(b)))
		}
	}
	return problems, nil
}

// eachValidRow visits the intact rows of a bucket whose values are not split into pieces, and reports whether others
// may be lost.
func (s *Source) eachValidRow(b row.Bucket, visit func(k, sealed []byte) error) (lostRows bool, err error) {
	err = s.pages.Walk(b.String(), func(leaf *page.SalvagedLeaf) error {
		valid := validRows(b, leaf)
		lostRows = lostRows || leaf.Damaged || len(valid) < len(leaf.Pairs)
		for _, p := range valid {
			if err := visit(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
	return lostRows, err
}

// validRows returns the rows of a leaf that pass their checksums. If one of those belongs elsewhere, it returns none:
// the disk has lost a write, and the page still has what it held before it was freed.
func validRows(b row.Bucket, leaf *page.SalvagedLeaf) []page.Pair {
	valid := make([]page.Pair, 0, len(leaf.Pairs))
	for _, p := range leaf.Pairs {
		value, err := row.Unseal(p.Key, p.Value)
		if err != nil {
			continue
		}
		if !leaf.Admits(p.Key) || !belongsIn(b, p.Key, value) {
			return nil
		}
		valid = append(valid, p)
	}
	return valid
}

// pieceKeyLen is the length of the keys of a long row's second and later pieces, which end with the piece's number.
const pieceKeyLen = row.OffsetKeyLen + 4

// eachSplitRow visits the rows of "batches" or "tails", each with its pieces, and reports whether others may be lost.
// The rows are not verified. One that lacks a piece will fail its checksum.
func (s *Source) eachSplitRow(b row.Bucket, visit func(k []byte, pieces []page.Pair) error) (lostRows bool, err error) {
	var key []byte
	var pieces []page.Pair
	finishRow := func() error {
		if key == nil {
			return nil
		}
		return visit(key, pieces)
	}

	err = s.pages.Walk(b.String(), func(leaf *page.SalvagedLeaf) error {
		lostRows = lostRows || leaf.Damaged
		for _, p := range leaf.Pairs {
			switch {
			case len(p.Key) == row.OffsetKeyLen && leaf.Admits(p.Key):
				if err := finishRow(); err != nil {
					return err
				}
				key, pieces = p.Key, append(pieces[:0], p)
			case len(p.Key) == pieceKeyLen && bytes.Equal(p.Key[:row.OffsetKeyLen], key):
				pieces = append(pieces, p)
			default:
				lostRows = true
			}
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	return lostRows, finishRow()
}
