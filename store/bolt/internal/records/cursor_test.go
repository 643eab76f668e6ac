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

// A reader gets exactly the records between the holes, whether or not the rows still hold the erased ones, and also
// from a cached pack that is older than the holes.
func TestHolesBeforeAndAfterPacking(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		rnd := rand.New(rand.NewPCG(seed, 46))
		s := newTestPartition(t, 500, 1, 40, 3, 1, 15) // 40 records need several pieces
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

			if got, err := s.read(holes, &cache); err != nil || !slices.Equal(got, left) {
				t.Fatalf("seed %d: read the offsets %v, %v; want %v", seed, got, err, left)
			}
			if got := holes.Count(Span{0, 60}); got != int64(len(left)) {
				t.Fatalf("seed %d: Count = %d, want %d", seed, got, len(left))
			}
		}
	}
}

// A record that is missing without having been erased is an error.
func TestMissingRecordsAreAnError(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testPartition){
		"a batch": func(s *testPartition) {
			mustSucceed(t, Delete(row.InBatches.Of(s.tx), uid, s.batches[1].Span))
		},
		"a piece": func(s *testPartition) {
			mustSucceed(t, row.InBatches.Of(s.tx).Delete(append(row.OffsetKey(uid, 2), 0, 0, 0, 1)))
		},
		"a part of a pack": func(s *testPartition) {
			s.pack(Holes{}.With(Span{20, 21}), s.batches)
		},
	} {
		s := newTestPartition(t, 500, 2, 40, 2)
		lose(s)

		if got, err := s.read(Holes{}, nil); !errors.Is(err, ErrPieces) || len(got) != 2 {
			t.Errorf("without %s: read the offsets %v, %v; want the first 2 and ErrPieces", name, got, err)
		}
	}
}

// Cutting a hole into a batch encodes its records again with a new checksum, which would hide damage.
func TestCutRefusesADamagedBatch(t *testing.T) {
	t.Parallel()
	s := newTestPartition(t, 10, 3)
	parts, err := NewCursor(s.tx, uid, nil).Parts(s.batches[0], Holes{}, s.batches[0].Span)
	mustSucceed(t, err)
	damaged := bytes.Clone(parts[0].Bytes)
	damaged[len(damaged)-2] ^= 1

	_, err = Holes{}.With(Span{0, 1}).Cut([]Part{{parts[0].Span, damaged}})

	if !errors.Is(err, batch.ErrChecksum) {
		t.Errorf("Cut of a damaged batch = %v, want ErrChecksum", err)
	}
}

// A page has whole parts, and its cost does not grow with the number of holes outside of it.
func TestPageBetweenManyHoles(t *testing.T) {
	s := newTestPartition(t, 1, 30_000)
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
			mustSucceed(t, err)
			cache.Put(rows.LastPack())
		})

		if len(parts) != 3 {
			t.Errorf("%s: got %d parts, want 3", state, len(parts))
		} else if first, last := parts[0].Span, parts[2].Span; first != (Span{3001, 3003}) || last != (Span{3007, 3009}) {
			t.Errorf("%s: the parts run from %v to %v, want {3001 3003} to {3007 3009}", state, first, last)
		}
		if allocations > 100 {
			t.Errorf("%s: got %v allocations, want at most 100", state, allocations)
		}

		s.pack(holes, s.batches)
	}

	if cache.get(uid, b.Span) == nil {
		t.Error("the pack is not cached, so each page has to unpack the batch again")
	}
}
