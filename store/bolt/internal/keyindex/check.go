package keyindex

import (
	"bytes"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Check reports each damaged row, each key that a look-up would not find, and each whose entry is refused by
// checkEntry. The index must have been loaded from the same state of the file.
func (ix *Index) Check(tx *bbolt.Tx, checkEntry func(entry []byte) error, problem func(format string, args ...any)) {
	byRows := map[string]*sortedSlice{}
	for _, sl := range ix.trie.Load().all {
		byRows[string(sl.keyRowPrefix())] = sl
	}
	var checker sliceKeyChecker
	cursor := row.InKeys.Of(tx).Cursor()
	for key, v := cursor.First(); key != nil; key, v = cursor.Next() {
		if ix.env.Discarded(key) {
			continue
		}
		keys, err := row.Unseal(key, v)
		sl := byRows[string(key[:max(len(key)-HashLen, 0)])]
		if err == nil && (sl != nil || key[0] == rowKindRecent) {
			err = forEachKeyInRow(keys, func(h Hash, entry []byte) {
				if err := errors.Join(checkEntry(entry), checker.checkNextKey(sl, &h)); err != nil {
					problem("idempotency key %x: %v", h, err)
				}
			})
		}
		if err != nil {
			problem("idempotency keys %x: %v", key, err)
		}
	}
}

// sliceKeyChecker follows the keys of one slice after another.
type sliceKeyChecker struct {
	slice *sortedSlice
	last  Hash
}

// checkNextKey fails unless a look-up would find the next key of a slice. sl is nil for a recent key.
func (o *sliceKeyChecker) checkNextKey(sl *sortedSlice, h *Hash) error {
	if sl == nil {
		return nil
	}
	inOrder := o.slice != sl || bytes.Compare(o.last[:], h[:]) < 0
	o.slice, o.last = sl, *h
	switch {
	case !inOrder:
		return errors.New("it is out of order")
	case hashPrefixAtDepth(h, sl.prefix.depth) != sl.prefix:
		return errors.New("its slice is for other hashes")
	case sl.legacyFilter == nil && !sl.filter.blockForHash(h).mayContain(h), sl.legacyFilter != nil && !sl.legacyFilter.mayContain(h):
		return errors.New("the filter of its slice does not have it")
	}
	return nil
}

// Stats describes the shape of an index.
type Stats struct {
	InMemory    int // keys
	Count, Old  int // slices: all, and those of formats 1 and 2
	Depth       int // of the deepest slice
	MostFilters int // that a look-up tries
}

// Stats describes the index. It may run when InMemory may.
func (ix *Index) Stats() Stats {
	trie := ix.trie.Load()
	st := Stats{InMemory: len(ix.recent.keys), Count: len(trie.all), MostFilters: trie.root.maxFiltersPerLookup()}
	if ix.flushing != nil {
		st.InMemory += len(ix.flushing.keys.keys)
	}
	for _, sl := range trie.all {
		st.Depth = max(st.Depth, sl.prefix.depth)
		if sl.legacyFilter != nil {
			st.Old++
		}
	}
	return st
}

func (n *trieNode) maxFiltersPerLookup() (below int) {
	if n.children != nil {
		for i := range n.children {
			below = max(below, n.children[i].maxFiltersPerLookup())
		}
	}
	return len(n.slices) + below
}
