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

// Load loads the recent keys and the filters of the slices. If a row is damaged, it returns an error.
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

// loadLegacySlices loads the slices of formats 1 and 2. They serve as they are until they are merged.
func (ix *Index) loadLegacySlices(tx *bbolt.Tx) (all []*sortedSlice, err error) {
	const typicalKeyBytes = 50 // usually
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

// loadSlices loads the slices of the current format. It loads several at a time, because after a reboot each page has to
// come from the disk.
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

// listSlices returns the slices of the current format that have rows, with nothing but their numbers.
func listSlices(tx *bbolt.Tx) (all []*sortedSlice, err error) {
	c, from := row.InKeys.Of(tx).Cursor(), encodeRowKey(rowKindSlice, 0)
	for key, _ := c.Seek(from); key != nil; key, _ = c.Seek(from) {
		// Only damage puts a row here that is out of order, and the loop would never end.
		if len(key) < len(from) || key[0] != rowKindSlice || bytes.Compare(key, from) < 0 || decodeRowKeyNumber(key) == math.MaxUint64 {
			return nil, row.ErrDamaged
		}
		all = append(all, &sortedSlice{number: decodeRowKeyNumber(key)})
		from = encodeRowKey(rowKindSlice, decodeRowKeyNumber(key)+1)
	}
	return all, nil
}

// loadHeaderAndFilter reads what description has written.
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

// Mend deletes the damaged rows of idempotency keys in a restored copy. With them, the store would refuse every key
// for ever, because it might be one of theirs. A slice that so loses its header or a part of its filter is written anew.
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
		index := New(Env{Clock: &clock.Clock{}}) // whose time is 0, so it drops no key
		index.lastSliceNumber.Store(all[len(all)-1].number)
		for _, sl := range all {
			if sl.loadHeaderAndFilter(tx) != nil {
				err = errors.Join(err, sl.rewrite(tx, index.newSliceWriter(0)))
			}
		}
		return err
	})
}

// rewrite replaces a slice by what a writer makes of its keys.
func (sl *sortedSlice) rewrite(tx *bbolt.Tx, w *sliceWriter) error {
	m := mergePlan{inputs: []*sortedSlice{sl}}
	if _, err := m.mergeInputsInto(tx, new(Hash), w, math.MaxInt64); err != nil {
		return err
	}
	_, rows := w.finish()
	return errors.Join(sl.deleteRows(tx), row.Put(tx, rows))
}
