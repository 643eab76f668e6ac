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

		owner := []string{"anna", "ben"}[s.rnd.IntN(2)]
		page := s.ListBlocks(store.ProducerBlockQuery{Principal: owner})
		want := s.newID(owner)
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
	s.OmitGap()
	s.newID("anna")
	s.newID(OwnerNamed)
	s.restart(0)
	s.OmitGap()
	s.newID("anna")
	s.StopIssuingBelow(s.newID("ben"))

	got := s.ListBlocks(store.ProducerBlockQuery{Before: math.MaxInt64, Limit: 10}).Blocks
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
