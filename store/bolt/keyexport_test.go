package bolt

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// TendKeys brings the file up to date, and waits until maintenance has nothing left to do with the keys.
func (s *Store) TendKeys() error {
	for range 3 { // a flush may begin in the first round, and end in the second
		if err := errors.Join(s.Checkpoint(), s.Sweep(context.Background())); err != nil {
			return err
		}
		s.WaitForMerger()
	}
	return nil
}

// WaitForMerger waits until the merger has stopped.
func (s *Store) WaitForMerger() {
	for s.keys.merger.running.Load() {
		time.Sleep(time.Millisecond)
	}
}

// SliceStats describes the slices of idempotency keys.
type SliceStats struct {
	Count, Old  int // all, and those of formats 1 and 2
	Depth       int // of the deepest
	MostFilters int // that a look-up tries
}

func (s *Store) Slices() (st SliceStats) { return s.keys.trie.Load().stats() }

// Slices is for a follower, and waits for its merger.
func (f *Follower) Slices() SliceStats {
	f.s.WaitForMerger()
	return f.s.Slices()
}

func (t *sliceTrie) stats() (st SliceStats) {
	for _, sl := range t.all {
		st.Count, st.Depth = st.Count+1, max(st.Depth, sl.prefix.depth)
		if sl.oldFilter != nil {
			st.Old++
		}
	}
	st.MostFilters = t.root.mostFilters()
	return st
}

func (n *trieNode) mostFilters() (below int) {
	if n.children != nil {
		for i := range n.children {
			below = max(below, n.children[i].mostFilters())
		}
	}
	return len(n.slices) + below
}

// KeyBytes returns the bytes of all rows of idempotency keys, and of the pages that they are in.
func (s *Store) KeyBytes() (rows, pages int) {
	_ = s.view(func(tx *bbolt.Tx) error {
		st := row.InKeys.Of(tx).Stats()
		rows, pages = st.LeafInuse+st.InlineBucketInuse, st.LeafAlloc+st.BranchAlloc
		return nil
	})
	return rows, pages
}
