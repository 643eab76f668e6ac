package records

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// TestHolesBeforeAndAfterPacking: a reader gets the records between the holes, whether the rows still have the others
// or not, and also from a cached pack that is older than the holes.
func TestHolesBeforeAndAfterPacking(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		rnd := rand.New(rand.NewPCG(seed, 46))
		s := newShelf(t, 500, 1, 40, 3, 1, 15) // 40 records need several pieces
		var (
			holes Holes
			cache Cache
			left  []int64
		)

		for offset := range int64(60) {
			left = append(left, offset)
		}

		for len(left) > 0 {
			if at := rnd.IntN(len(left)); rnd.IntN(12) == 0 {
				holes, left = holes.WithAllBelow(left[at/4]), left[at/4:]
			} else {
				holes, left = holes.With(Span{left[at], left[at] + 1}), slices.Delete(left, at, at+1)
			}
			if rnd.IntN(8) == 0 {
				s.pack(holes, [][]Batch{s.batches[:2], s.batches[2:]}[rnd.IntN(2)])
			}
			if got, err := s.read(holes, &cache); err != nil || !slices.Equal(got, left) ||
				holes.Count(Span{0, 60}) != int64(len(left)) {
				t.Fatalf("seed %d: %v, %v; want %v", seed, got, err, left)
			}
		}
	}
}

// TestLossIsNoHole: a record that is missing without having been erased is an error.
func TestLossIsNoHole(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*shelf){
		"a batch":          func(s *shelf) { check(t, Delete(row.InBatches.Of(s.tx), uid, s.batches[1].Span)) },
		"a piece":          func(s *shelf) { check(t, row.InBatches.Of(s.tx).Delete(append(row.OffsetKey(uid, 2), 0, 0, 0, 1))) },
		"a part of a pack": func(s *shelf) { s.pack(Holes{}.With(Span{20, 21}), s.batches) },
	} {
		s := newShelf(t, 500, 2, 40, 2)
		lose(s)
		if got, err := s.read(Holes{}, nil); !errors.Is(err, ErrPieces) || len(got) != 2 {
			t.Errorf("without %s: %v, %v", name, got, err)
		}
	}
}

// TestDamageGetsNoChecksum: cutting a hole into a batch encodes its records again, which would hide damage.
func TestDamageGetsNoChecksum(t *testing.T) {
	t.Parallel()
	s := newShelf(t, 10, 3)
	parts, err := NewCursor(s.tx, uid, nil).Parts(s.batches[0], Holes{}, s.batches[0].Span)
	check(t, err)
	damaged := bytes.Clone(parts[0].Bytes)
	damaged[len(damaged)-2] ^= 1
	if _, err := (Holes{}).With(Span{0, 1}).Cut([]Part{{parts[0].Span, damaged}}); !errors.Is(err, batch.ErrChecksum) {
		t.Errorf("a damaged batch is cut: %v", err)
	}
}

// TestPageBetweenManyHoles: a page has whole parts, and its cost does not grow with the holes outside of it.
func TestPageBetweenManyHoles(t *testing.T) {
	s := newShelf(t, 1, 30_000)
	b, cache := s.batches[0], &Cache{}
	var holes Holes
	for offset := b.From; offset < b.To; offset += 3 {
		holes = holes.With(Span{offset, offset + 1})
	}

	for _, state := range []string{"before packing", "after packing"} {
		var parts []Part
		allocations := testing.AllocsPerRun(1, func() {
			rows := NewCursor(s.tx, uid, cache)
			var err error
			parts, err = rows.Parts(b, holes, holes.Page(b.Span, 3002, 4))
			check(t, err)
			cache.Put(rows.LastPack())
		})
		if len(parts) != 3 || parts[0].Span != (Span{3001, 3003}) || parts[2].Span != (Span{3007, 3009}) || allocations > 100 {
			t.Errorf("%s: %d parts, %v allocations", state, len(parts), allocations)
		}
		s.pack(holes, s.batches)
	}
	if cache.get(uid, b.Span) == nil {
		t.Error("each page has to unpack the batch again")
	}
}
