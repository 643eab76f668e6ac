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
	"github.com/oncelog/oncelog/store/bolt/internal/scan"
	"github.com/oncelog/oncelog/store/sequence"
)

// Load rebuilds the memtable and loads the Bloom filters from the bbolt file. If a row is corrupt, it marks the
// index as corrupt and returns an error.
func (ix *Index) Load(tx *bbolt.Tx) error {
	errRecent := ix.loadMemtable(tx)
	old, errOld := ix.loadLegacySortedRuns(tx)
	current, err := ix.loadSortedRuns(tx)
	ix.trie.Store(new(sortedRunTrie).withFlushedRuns(slices.Concat(old, current)))
	err = errors.Join(errRecent, errOld, err)
	ix.corrupt = err != nil
	return err
}

func (ix *Index) loadMemtable(tx *bbolt.Tx) error {
	c := row.InKeys.Cursor(tx)
	for key, v := c.First(); key != nil; key, v = c.Next() {
		// Verify even the row that ends the loop, because a corrupt kind would hide all later keys.
		row, err := row.Unseal(key, v)
		if err != nil || key[0] != rowKindRecent {
			return err
		}
		if err := forEachKeyInRow(row, ix.memtable.Add); err != nil {
			return err
		}

		if ix.nextRecentRow == 0 {
			ix.firstRecentRow = serialNumberFromRowKey(key)
		}
		ix.nextRecentRow = serialNumberFromRowKey(key) + 1
	}
	return nil
}

// loadLegacySortedRuns loads the sorted runs written in disk formats 1 and 2. Lookups use them unchanged until a
// merge converts them.
func (ix *Index) loadLegacySortedRuns(tx *bbolt.Tx) (all []*sortedRun, err error) {
	const typicalKeyBytes = 50 // used to estimate the size of a sorted run, which old formats did not store
	c := row.InKeys.Cursor(tx)
	for key, v := c.Seek([]byte{rowKindLegacyFilter}); key != nil && key[0] == rowKindLegacyFilter; key, v = c.Next() {
		if ix.env.Discarded(key) {
			continue
		}
		value, err := row.Unseal(key, v)
		if err != nil {
			return nil, err
		}

		b := row.Reader{Rest: value}
		run := &sortedRun{
			number:   serialNumberFromRowKey(key),
			lifetime: lifetime{flushedAt: b.Number(sequence.Max), maxTTL: b.Number(sequence.Max)},
		}
		if len(b.Rest) == 0 {
			return nil, row.ErrDamaged
		}
		run.legacyFilter = bytes.Clone(b.Rest)
		run.bytes = int64(len(b.Rest)) * 8 / legacyFilterBitsPerKey * typicalKeyBytes
		all = append(all, run)
	}
	return all, nil
}

// loadSortedRuns loads the header and Bloom filter of each sorted run in the current disk format. It loads several
// in parallel, because after a reboot every page has to be read from disk.
func (ix *Index) loadSortedRuns(tx *bbolt.Tx) ([]*sortedRun, error) {
	const maxLoaders = 16
	all, err := listSortedRuns(tx)
	if err != nil {
		return nil, err
	}

	var loaders errgroup.Group
	loaders.SetLimit(maxLoaders)
	for _, run := range all {
		ix.lastRunNumber.Store(run.number)
		loaders.Go(func() error { return ix.env.View(run.loadHeaderAndBloomFilter) })
	}
	if err := loaders.Wait(); err != nil {
		return nil, err
	}
	return all, nil
}

// listSortedRuns lists the stored sorted runs in the current disk format. Only the number field of each result is
// set.
func listSortedRuns(tx *bbolt.Tx) (all []*sortedRun, err error) {
	c := row.InKeys.Cursor(tx)
	from := encodeRowKey(rowKindRun, 0)
	for key, _ := c.Seek(from); key != nil; key, _ = c.Seek(from) {
		// A malformed or out-of-order row key means that the file is corrupt. Without this check, the loop
		// might never end.
		isRunKey := len(key) >= len(from) && key[0] == rowKindRun
		if !isRunKey || bytes.Compare(key, from) < 0 || serialNumberFromRowKey(key) == math.MaxUint64 {
			return nil, row.ErrDamaged
		}

		all = append(all, &sortedRun{number: serialNumberFromRowKey(key)})
		from = encodeRowKey(rowKindRun, serialNumberFromRowKey(key)+1)
	}
	return all, nil
}

// loadHeaderAndBloomFilter reads the sorted run's metadata and Bloom filter from the bbolt file.
func (run *sortedRun) loadHeaderAndBloomFilter(tx *bbolt.Tx) error {
	const maxBlocks = 1 << 24
	c := scan.NewCursor(row.InKeys.Of(tx), run.dataRowPrefix())
	key := encodeRowKey(rowKindRun, run.number, runRowHeader)
	found, v := c.Seek(key)
	header, err := row.Unseal(key, v)
	if err != nil || !bytes.Equal(found, key) {
		return row.ErrDamaged
	}

	b := row.Reader{Rest: header}
	run.flushedAt = b.Number(sequence.Max)
	run.maxTTL = b.Number(sequence.Max)
	run.bytes = b.Number(sequence.Max)
	run.prefix.depth = int(b.Number(maxDepth))
	run.prefix.bits = int(b.Number(1<<(run.prefix.depth*fanOutBits) - 1))
	length := int(b.Number(maxBlocks)) * blockLen
	if b.Failed || length == 0 {
		return row.ErrDamaged
	}

	for run.filter = make(bloomFilter, 0, length); len(run.filter) < length; {
		_, v := c.Next()
		piece, err := row.Unseal(run.bloomFilterChunkKey(len(run.filter)), v)
		if err != nil || len(piece) == 0 || len(run.filter)+len(piece) > length {
			return row.ErrDamaged
		}
		run.filter = append(run.filter, piece...)
	}
	return nil
}

// Mend repairs the index in a restored database by deleting its corrupt rows. If they stayed, the store would
// permanently reject every idempotency key, because any key might be in one of those rows. A sorted run that
// loses its header or part of its Bloom filter is rebuilt from its remaining keys.
func Mend(db *bbolt.DB) error {
	err := db.Update(func(tx *bbolt.Tx) error {
		var damaged [][]byte
		err := row.InKeys.Each(tx, func(k, v []byte) error {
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
		all, err := listSortedRuns(tx)
		if len(all) == 0 {
			return err
		}

		// The temporary index's current time stays 0, so that no key counts as expired while sorted runs are
		// rebuilt.
		index := New(Env{Clock: &clock.Clock{}})
		index.lastRunNumber.Store(all[len(all)-1].number)
		for _, run := range all {
			if run.loadHeaderAndBloomFilter(tx) != nil {
				err = errors.Join(err, run.rebuildFromStoredKeys(tx, index.newSortedRunWriter(0)))
			}
		}
		return err
	})
}

// rebuildFromStoredKeys copies the sorted run's keys into new runs through w, and deletes the original.
func (run *sortedRun) rebuildFromStoredKeys(tx *bbolt.Tx, w *sortedRunWriter) error {
	m := mergePlan{inputs: []*sortedRun{run}, isMending: true}
	if _, err := m.mergeInputsInto(tx, new(Hash), w, math.MaxInt64); err != nil {
		return err
	}
	_, rows := w.finish()
	return errors.Join(run.deleteRows(tx), row.Put(tx, rows))
}
