package pid

import (
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
	"github.com/oncelog/oncelog/store/sequence"
)

// No ID may be issued twice, wherever the process stops, and even if a row is corrupt or the disk is rolled back.
func TestNoIDIsIssuedTwice(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		s := newTestStore(t, seed)

		issued, owners := map[int64]bool{}, map[int64]string{}
		for range 100 {
			owner := []string{"", "anna", "ben"}[s.rnd.IntN(3)]
			switch s.rnd.IntN(10) {
			case 0: // The process stops before a new block is durable.
				s.reserve(owner)
				s.restart(noCorruptRow)
			case 1: // The process stops after a new block is durable, but before it is applied.
				s.disk = append(s.disk, s.reserve(owner)...)
				s.restart(noCorruptRow)
			case 2: // Any row but the last is corrupt. TestCorruptLastBlockStopsIssuing covers the last.
				s.restart(s.rnd.IntN(max(len(s.disk), 1)) - 1)
				clear(owners)
			case 3: // The disk is rolled back, or lost.
				s.disk = s.disk[:s.rnd.IntN(len(s.disk)+1)]
				s.restart(noCorruptRow)
				clear(owners)
			case 4:
				s.StopIssuingBelow(s.rnd.Int64N(s.FirstUnreserved() + 1))
			default:
				for range []int{1, 10, store.ProducerBlockSize + 1}[s.rnd.IntN(3)] {
					id := s.newID(owner)
					if issued[id] {
						t.Fatalf("seed %d: ID %d was issued twice", seed, id)
					}
					issued[id], owners[id] = true, owner
				}
			}
		}

		for id, want := range owners {
			if got, _, err := s.Owner(id); got != want || err != nil {
				t.Fatalf("seed %d: ID %d belongs to %q (%v), want %q", seed, id, got, err, want)
			}
		}
	}
}

func TestOnlyIssuedIDsHaveAnOwner(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	first := s.newID("anna")
	s.restart(noCorruptRow)
	afterGap := s.newID("anna")

	for id, want := range map[int64]store.Code{
		-1:           store.CodeUnknownProducerID,
		first:        store.CodeOf(store.NotOwner(first)),
		afterGap - 1: store.CodeUnknownProducerID,
		afterGap + 1: store.CodeUnknownProducerID,
	} {
		if _, err := s.CheckOwner(id, "ben"); store.CodeOf(err) != want {
			t.Errorf("ben uses ID %d: got %v, want the code %q", id, err, want)
		}
	}

	if next := s.newID("anna"); next != afterGap+1 {
		t.Errorf("the next ID is %d, want %d, because one gap per startup is enough", next, afterGap+1)
	}
}

func TestConcurrentCallersShareOneNewBlock(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.apply(s.reserve("anna")...)
	if rows := s.reserve("anna"); len(rows) > 0 {
		t.Errorf("the second caller reserves %d more rows, want none", len(rows))
	}
}

func TestStopIssuingBelow(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.newID("anna")
	floor := s.newID("ben") + 1

	s.StopIssuingBelow(floor)

	if id := s.newID("anna"); id < floor {
		t.Errorf("anna got ID %d, want at least %d", id, floor)
	}
	if id := s.newID("ben"); id != floor {
		t.Errorf("ben got ID %d, want %d, which his block can still issue", id, floor)
	}
}

// If the last block is corrupt, its end is unknown, so no further ID is safe to issue.
func TestCorruptLastBlockStopsIssuing(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.newID("anna")
	s.restart(len(s.disk) - 1)

	if _, err := s.Reserve("anna"); store.CodeOf(err) != store.CodeProducersExhausted {
		t.Errorf("Reserve = %v, want the code %q", err, store.CodeProducersExhausted)
	}
}

func TestLastID(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.apply(encodeBlock(0, sequence.Max, ownerSkipped))

	if id := s.newID("anna"); id != sequence.Max {
		t.Errorf("got ID %d, want the last one", id)
	}

	_, ok := s.Issue("anna")
	if _, err := s.Reserve("anna"); ok || store.CodeOf(err) != store.CodeProducersExhausted {
		t.Errorf("after the last ID, Issue = %t and Reserve = %v; want false and the code %q",
			ok, err, store.CodeProducersExhausted)
	}
}

// The original store goes on issuing IDs after the backup, also beyond a gap of its own.
func TestRestoreSkipsTheIDsOfTheOriginal(t *testing.T) {
	t.Parallel()
	original, restored, backup := newTestStore(t, 1), newTestStore(t, 2), rowtest.Open(t)
	before := original.newID("anna")
	rowtest.Update(t, backup, func(tx *bbolt.Tx) error { return row.Put(tx, original.disk) })
	original.restart(noCorruptRow)
	after := original.newID("ben")

	rowtest.Update(t, backup, func(tx *bbolt.Tx) error { return SkipAfterRestore(tx, maxSkippedIDs-1) })
	rowtest.Load(t, backup, row.InOwners, restored.ApplyBlockRow)
	restored.MarkAllIssued()

	if id := restored.newID("anna"); id <= after {
		t.Errorf("the restored store issues ID %d, want one above the original's %d", id, after)
	}
	if _, err := restored.CheckOwner(before, "anna"); err != nil {
		t.Errorf("an ID from before the backup got %v, want nil", err)
	}
	if _, err := restored.CheckOwner(after, "ben"); store.CodeOf(err) != store.CodeUnknownProducerID {
		t.Errorf("an ID from after the backup got %v, want the code %q", err, store.CodeUnknownProducerID)
	}
}

// A store that replaces a lost one must not issue the IDs of producers that are still running.
func TestNewStoresIssueDifferentIDs(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"", "shop", OwnerNamed} {
		lost, replacement := newTestStore(t, 1), newTestStore(t, 2)

		if id := lost.newID(owner); id == replacement.newID(owner) {
			t.Errorf("both stores give %q the ID %d", owner, id)
		}
	}
}
