package keyindex

import (
	"bytes"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Check verifies the stored index. It calls problem for each corrupt row, each idempotency key that a lookup
// would miss, and each entry that checkEntry rejects. The index must have been loaded from the same state of
// the bbolt file that tx sees. Check stops as soon as interrupted returns an error.
func (ix *Index) Check(
	tx *bbolt.Tx,
	interrupted func() error,
	checkEntry func(entry []byte) error,
	problem func(format string, args ...any),
) {
	byRows := map[string]*sortedRun{}
	for _, run := range ix.trie.Load().all {
		byRows[string(run.dataRowPrefix())] = run
	}

	var checker sortedRunChecker
	cursor := row.InKeys.Cursor(tx)
	for key, v := cursor.First(); key != nil && interrupted() == nil; key, v = cursor.Next() {
		if ix.env.Discarded(key) {
			continue
		}

		keys, err := row.Unseal(key, v)
		if err != nil {
			problem("idempotency keys %x: %v", key, err)
			continue
		}
		run := byRows[string(key[:max(len(key)-HashLen, 0)])]
		if run == nil && key[0] != rowKindRecent {
			continue
		}

		err = forEachKeyInRow(keys, func(h Hash, entry []byte) {
			if err := errors.Join(checkEntry(entry), checker.checkNextKey(run, &h)); err != nil {
				problem("idempotency key %x: %v", h, err)
			}
		})
		if err != nil {
			problem("idempotency keys %x: %v", key, err)
		}
	}
}

// sortedRunChecker validates stored keys during a scan of the index's sorted runs. It remembers the previous key
// in order to check the sort order.
type sortedRunChecker struct {
	run  *sortedRun
	last Hash
}

// checkNextKey returns an error if a lookup would miss hash h in the sorted run, because h is out of order, has
// the wrong prefix, or is absent from the Bloom filter. run is nil for a key that has not been flushed, which
// always passes.
func (o *sortedRunChecker) checkNextKey(run *sortedRun, h *Hash) error {
	if run == nil {
		return nil
	}
	inOrder := o.run != run || bytes.Compare(o.last[:], h[:]) < 0
	o.run, o.last = run, *h

	switch {
	case !inOrder:
		return errors.New("it is out of order")
	case hashPrefixAtDepth(h, run.prefix.depth) != run.prefix:
		return errors.New("its slice is for other hashes")
	case run.legacyFilter == nil && !run.filter.blockForHash(h).mayContain(h),
		run.legacyFilter != nil && !run.legacyFilter.mayContain(h):
		return errors.New("the filter of its slice does not have it")
	}
	return nil
}

// Stats describes the size and structure of an index.
type Stats struct {
	InMemory    int // number of keys that have not been flushed to sorted runs
	Count, Old  int // Count is the number of sorted runs; Old counts only the runs in disk formats 1 and 2
	Depth       int // trie depth of the deepest sorted run
	MostFilters int // maximum number of Bloom filters that one lookup tests
}

// Stats returns the index's statistics. It must not run concurrently with Add, TakeRows or Release.
func (ix *Index) Stats() Stats {
	trie := ix.trie.Load()
	st := Stats{
		InMemory:    len(ix.memtable.keys),
		Count:       len(trie.all),
		MostFilters: trie.root.maxBloomFiltersPerLookup(),
	}
	if ix.flushing != nil {
		st.InMemory += len(ix.flushing.keys.keys)
	}
	for _, run := range trie.all {
		st.Depth = max(st.Depth, run.prefix.depth)
		if run.legacyFilter != nil {
			st.Old++
		}
	}
	return st
}

func (n *trieNode) maxBloomFiltersPerLookup() (below int) {
	if n.children != nil {
		for i := range n.children {
			below = max(below, n.children[i].maxBloomFiltersPerLookup())
		}
	}
	return len(n.runs) + below
}
