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
func (k *Index) Load(tx *bbolt.Tx) error {
	errRecent := k.loadRecent(tx)
	old, errOld := k.loadOldSlices(tx)
	current, err := k.loadSlices(tx)
	k.trie.Store(new(sliceTrie).withFlush(slices.Concat(old, current)))
	err = errors.Join(errRecent, errOld, err)
	k.damaged = err != nil
	return err
}

func (k *Index) loadRecent(tx *bbolt.Tx) error {
	c := row.InKeys.Of(tx).Cursor()
	for key, v := c.First(); key != nil && key[0] == keysRecent; key, v = c.Next() {
		row, err := row.Unseal(key, v)
		if err == nil {
			err = eachKey(row, k.recent.Add)
		}
		if err != nil {
			return err
		}
		if k.next == 0 {
			k.first = numberOfKeys(key)
		}
		k.next = numberOfKeys(key) + 1
	}
	return nil
}

// loadOldSlices loads the slices of formats 1 and 2. They serve as they are until they are merged.
func (k *Index) loadOldSlices(tx *bbolt.Tx) (all []*slice, err error) {
	const keyLen = 50 // usually
	c := row.InKeys.Of(tx).Cursor()
	for key, v := c.Seek([]byte{keysOldFilter}); key != nil && key[0] == keysOldFilter; key, v = c.Next() {
		if k.env.Discarded(key) {
			continue
		}
		value, err := row.Unseal(key, v)
		if err != nil {
			return nil, err
		}
		b := row.Reader{Rest: value}
		sl := &slice{number: numberOfKeys(key), latest: b.Number(sequence.Max), ttl: b.Number(sequence.Max)}
		if len(b.Rest) == 0 {
			return nil, row.ErrDamaged
		}
		sl.oldFilter, sl.bytes = bytes.Clone(b.Rest), int64(len(b.Rest))*8/oldFilterBits*keyLen
		all = append(all, sl)
	}
	return all, nil
}

// loadSlices loads the slices of the current format. It loads several at a time, because after a reboot each page has to
// come from the disk.
func (k *Index) loadSlices(tx *bbolt.Tx) ([]*slice, error) {
	const atOnce = 16
	all, err := listSlices(tx)
	if err != nil {
		return nil, err
	}
	var loaders errgroup.Group
	loaders.SetLimit(atOnce)
	for _, sl := range all {
		k.lastSlice.Store(sl.number)
		loaders.Go(func() error { return k.env.View(sl.load) })
	}
	if err := loaders.Wait(); err != nil {
		return nil, err
	}
	return all, nil
}

// listSlices returns the slices of the current format that have rows, with nothing but their numbers.
func listSlices(tx *bbolt.Tx) (all []*slice, err error) {
	c, from := row.InKeys.Of(tx).Cursor(), keysKey(keysSlice, 0)
	for key, _ := c.Seek(from); key != nil; key, _ = c.Seek(from) {
		// Only damage puts a row here that is out of order, and the loop would never end.
		if len(key) < len(from) || key[0] != keysSlice || bytes.Compare(key, from) < 0 || numberOfKeys(key) == math.MaxUint64 {
			return nil, row.ErrDamaged
		}
		all = append(all, &slice{number: numberOfKeys(key)})
		from = keysKey(keysSlice, numberOfKeys(key)+1)
	}
	return all, nil
}

// load reads what description has written.
func (sl *slice) load(tx *bbolt.Tx) error {
	const mostBlocks = 1 << 24
	c, key := row.InKeys.Of(tx).Cursor(), keysKey(keysSlice, sl.number, sliceHeader)
	found, v := c.Seek(key)
	header, err := row.Unseal(key, v)
	if err != nil || !bytes.Equal(found, key) {
		return row.ErrDamaged
	}
	b := row.Reader{Rest: header}
	sl.latest, sl.ttl, sl.bytes = b.Number(sequence.Max), b.Number(sequence.Max), b.Number(sequence.Max)
	sl.prefix.depth = int(b.Number(mostDepth))
	sl.prefix.bits = int(b.Number(1<<(sl.prefix.depth*fanOutBits) - 1))
	length := int(b.Number(mostBlocks)) * blockLen
	if b.Failed || length == 0 {
		return row.ErrDamaged
	}
	for sl.filter = make(filter, 0, length); len(sl.filter) < length; {
		_, v := c.Next()
		piece, err := row.Unseal(sl.filterKey(len(sl.filter)), v)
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
		index.lastSlice.Store(all[len(all)-1].number)
		for _, sl := range all {
			if sl.load(tx) != nil {
				err = errors.Join(err, sl.rewrite(tx, index.newSliceWriter(0)))
			}
		}
		return err
	})
}

// rewrite replaces a slice by what a writer makes of its keys.
func (sl *slice) rewrite(tx *bbolt.Tx, w *sliceWriter) error {
	m := merge{inputs: []*slice{sl}}
	if _, err := m.read(tx, new(Hash), w, math.MaxInt64); err != nil {
		return err
	}
	_, rows := w.finish()
	return errors.Join(sl.delete(tx), row.Put(tx, rows))
}
