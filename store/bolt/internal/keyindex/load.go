package keyindex

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// Load rebuilds the memtable and loads the Bloom filters from the bbolt file. If a row is corrupt, it marks the
// index as corrupt and returns an error.
func (ix *Index) Load(tx *bbolt.Tx) error {
	errRecent := ix.loadRecentKeys(tx)
	old, errOld := ix.loadLegacySlices(tx)
	current, err := ix.loadSlices(tx)
	ix.trie.Store(new(sliceTrie).withFlushedSlices(slices.Concat(old, current)))
	err = errors.Join(errRecent, errOld, err)
	ix.corrupt = err != nil
	return err
}

func (ix *Index) loadRecentKeys(tx *bbolt.Tx) error {
	c := row.InKeys.Of(tx).Cursor()
	for key, v := c.First(); key != nil && key[0] == rowKindRecent; key, v = c.Next() {
		row, err := row.Unseal(key, v)
		if err == nil {
			err = forEachKeyInRow(row, ix.recent.Add)
		}
		if err != nil {
			return err
		}
		if ix.nextRecentRow == 0 {
			ix.firstRecentRow = decodeRowKeyNumber(key)
		}
		ix.nextRecentRow = decodeRowKeyNumber(key) + 1
	}
	return nil
}

// loadLegacySlices loads the sorted runs written in disk formats 1 and 2. Lookups use them unchanged until a
// merge converts them.
func (ix *Index) loadLegacySlices(tx *bbolt.Tx) (all []*sortedSlice, err error) {
	const typicalKeyBytes = 50 // used to estimate the size of a sorted run, which old formats did not store
	c := row.InKeys.Of(tx).Cursor()
	for key, v := c.Seek([]byte{rowKindLegacyFilter}); key != nil && key[0] == rowKindLegacyFilter; key, v = c.Next() {
		if ix.env.Discarded(key) {
			continue
		}
		value, err := row.Unseal(key, v)
		if err != nil {
			return nil, err
		}
		b := row.Reader{Rest: value}
		sl := &sortedSlice{number: decodeRowKeyNumber(key), newestKeyTime: b.Number(sequence.Max), maxTTL: b.Number(sequence.Max)}
		if len(b.Rest) == 0 {
			return nil, row.ErrDamaged
		}
		sl.legacyFilter, sl.bytes = bytes.Clone(b.Rest), int64(len(b.Rest))*8/legacyFilterBitsPerKey*typicalKeyBytes
		all = append(all, sl)
	}
	return all, nil
}

// loadSlices loads the header and Bloom filter of each sorted run in the current disk format. It loads several
// in parallel, because after a reboot every page has to be read from disk.
func (ix *Index) loadSlices(tx *bbolt.Tx) ([]*sortedSlice, error) {
	const maxLoaders = 16
	all, err := listSlices(tx)
	if err != nil {
		return nil, err
	}
	var loaders errgroup.Group
	loaders.SetLimit(maxLoaders)
	for _, sl := range all {
		ix.lastSliceNumber.Store(sl.number)
		loaders.Go(func() error { return ix.env.View(sl.loadHeaderAndFilter) })
	}
	if err := loaders.Wait(); err != nil {
		return nil, err
	}
	return all, nil
}

// listSlices lists the stored sorted runs in the current disk format. Only the number field of each result is
// set.
func listSlices(tx *bbolt.Tx) (all []*sortedSlice, err error) {
	c, from := row.InKeys.Of(tx).Cursor(), encodeRowKey(rowKindSlice, 0)
	for key, _ := c.Seek(from); key != nil; key, _ = c.Seek(from) {
		// A malformed or out-of-order row key means that the file is corrupt. Without this check, the loop
		// might never end.
		if len(key) < len(from) || key[0] != rowKindSlice || bytes.Compare(key, from) < 0 || decodeRowKeyNumber(key) == math.MaxUint64 {
			return nil, row.ErrDamaged
		}
		all = append(all, &sortedSlice{number: decodeRowKeyNumber(key)})
		from = encodeRowKey(rowKindSlice, decodeRowKeyNumber(key)+1)
	}
	return all, nil
}

// loadHeaderAndFilter reads the sorted run's metadata and Bloom filter from the bbolt file.
func (sl *sortedSlice) loadHeaderAndFilter(tx *bbolt.Tx) error {
	const maxBlocks = 1 << 24
	c, key := row.InKeys.Of(tx).Cursor(), encodeRowKey(rowKindSlice, sl.number, sliceHeader)
	found, v := c.Seek(key)
	header, err := row.Unseal(key, v)
	if err != nil || !bytes.Equal(found, key) {
		return row.ErrDamaged
	}
	b := row.Reader{Rest: header}
	sl.newestKeyTime, sl.maxTTL, sl.bytes = b.Number(sequence.Max), b.Number(sequence.Max), b.Number(sequence.Max)
	sl.prefix.depth = int(b.Number(maxDepth))
	sl.prefix.bits = int(b.Number(1<<(sl.prefix.depth*fanOutBits) - 1))
	length := int(b.Number(maxBlocks)) * blockLen
	if b.Failed || length == 0 {
		return row.ErrDamaged
	}
	for sl.filter = make(bloomFilter, 0, length); len(sl.filter) < length; {
		_, v := c.Next()
		piece, err := row.Unseal(sl.filterRowKey(len(sl.filter)), v)
		if err != nil || len(piece) == 0 || len(sl.filter)+len(piece) > length {
			return row.ErrDamaged
		}
		sl.filter = append(sl.filter, piece...)
	}
	return nil
}

// Mend repairs the index in a restored database by deleting its corrupt rows. If they stayed, the store would
// permanently reject every idempotency key, because any key might be in one of those rows. A sorted run that
// loses its header or part of its Bloom filter is rebuilt from its remaining keys.
func Mend(db *bbolt.DB) error {
	err := db.Update(func(tx *bbolt.Tx) error {
		var damaged [][]byte
		err := row.InKeys.Of(tx).ForEach(func(k, v []byte) error {
			if _, err := row.Unseal(k, v); err != nil {
				damaged = append(damaged, k)
			}
			return nil
		})
		for _, k := range damaged {
			err = errors.Join(err, row.InKeys.Of(tx).Delete(k))
		}
		return err
	})
	if err != nil {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		all, err := listSlices(tx)
		if len(all) == 0 {
			return err
		}
		// This temporary index's time is 0, so rewriting drops no key as expired.
		index := New(Env{Clock: &clock.Clock{}})
		index.lastSliceNumber.Store(all[len(all)-1].number)
		for _, sl := range all {
			if sl.loadHeaderAndFilter(tx) != nil {
				err = errors.Join(err, sl.rewrite(tx, index.newSliceWriter(0)))
			}
		}
		return err
	})
}

// rewrite copies the sorted run's keys into new runs through w, and deletes the original.
func (sl *sortedSlice) rewrite(tx *bbolt.Tx, w *sliceWriter) error {
	m := mergePlan{inputs: []*sortedSlice{sl}}
	if _, err := m.mergeInputsInto(tx, new(Hash), w, math.MaxInt64); err != nil {
		return err
	}
	_, rows := w.finish()
	return errors.Join(sl.deleteRows(tx), row.Put(tx, rows))
}
