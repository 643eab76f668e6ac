package pid

import (
	"math"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestListPredictsTheNextID(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	for step := range 20_000 {
		switch s.rnd.IntN(3000) {
		case 0:
			s.restart(noCorruptRow)
		case 1:
			s.StopIssuingBelow(s.FirstUnreserved())
		}

		owner, afterGap := []string{"anna", "ben"}[s.rnd.IntN(2)], step > 10_000
		page := s.ListBlocks(store.ProducerBlockQuery{Principal: owner}, afterGap)
		want := s.newID(owner, afterGap)
		if want > page.FirstUnreserved {
			want = -1 // the allocator has skipped IDs
		}
		if page.NextID != want {
			t.Fatalf("step %d: the next ID of %s was listed as %d, want %d", step, owner, page.NextID, want)
		}
	}
}

func TestListShowsDamagedAndAbandonedBlocks(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.newID("anna", false)
	s.newID(OwnerNamed, false)
	s.restart(0)
	s.newID("anna", false)
	s.StopIssuingBelow(s.newID("ben", false))

	got := s.ListBlocks(store.ProducerBlockQuery{Before: math.MaxInt64, Limit: 10}, false).Blocks
	want := []store.ProducerBlock{
		{First: 3000, Last: 3999, Next: 3001, Kind: store.BlockUnnamed, Owner: "ben"},
		{First: 2000, Last: 2999, Next: -1, Kind: store.BlockUnnamed, Owner: "anna"},
		{First: 1000, Last: 1999, Next: -1, Kind: store.BlockNamed},
		{First: 0, Last: 999, Next: -1, Kind: store.BlockDamaged},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the blocks %+v, want %+v", got, want)
	}
}
