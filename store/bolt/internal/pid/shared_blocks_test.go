package pid

import (
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

func subjectNumber(n int) string { return "jwt:SHOPSHOPSHOPSHOP/" + strconv.Itoa(n) }

func TestSubjectsShareBlocksButNotIDs(t *testing.T) {
	t.Parallel()
	const subjects = store.ProducerBlockSize + 10
	s := newTestStore(t, 1)
	ids := []int64{s.newID("static")}
	for n := 1; n <= subjects; n++ {
		if n == subjects-5 {
			s.restart(noCorruptRow)
		}
		id := s.newID(subjectNumber(n))
		if id <= ids[n-1] {
			t.Fatalf("subject %d gets the ID %d, want one above %d", n, id, ids[n-1])
		}
		ids = append(ids, id)
	}
	if len(s.disk) != 6 {
		t.Errorf("there are %d blocks, want 2 gaps, 1 for the static caller, 2 for the subjects and 1 more after the restart",
			len(s.disk))
	}

	s.restart(noCorruptRow)
	strangersAdmitted := 0
	for n := 1; n <= subjects; n++ {
		if _, err := s.CheckOwner(ids[n], subjectNumber(n)); err != nil {
			t.Fatalf("subject %d is refused its own ID: %v", n, err)
		}
		for _, principal := range []string{"", "static", sharedOwnerLabel, subjectNumber(n - 1)} {
			if _, err := s.CheckOwner(ids[n], principal); store.CodeOf(err) != store.CodeForbidden {
				strangersAdmitted++
			}
		}
	}
	// Another subject passes with a chance of one in a million, so this allows for bad luck.
	if strangersAdmitted > 2 {
		t.Errorf("%d IDs can be used by another caller, want none", strangersAdmitted)
	}
	if _, err := s.CheckOwner(ids[0], subjectNumber(1)); store.CodeOf(err) != store.CodeForbidden {
		t.Errorf("a subject gets %v for the static caller's ID, want forbidden", err)
	}
}

// Clients keep their IDs through an upgrade, so no release may change how they are derived.
func TestIDsOfSubjectsArePinned(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.OmitGap()
	s.apply(row.Row{Key: row.UIDKey(1000), Value: []byte(`{"end":1048577000,"owner":"\u0000shared SECRET"}`)})
	for _, want := range []int64{886303, 1737989} {
		if got := s.newID(subjectNumber(1)); got != want {
			t.Errorf("the subject gets the ID %d, want %d", got, want)
		}
	}

	forStatic := s.blockOf(1000).idInRangeOf(1000, "static")
	if _, err := s.CheckOwner(forStatic, "static"); err == nil {
		t.Error("a static caller can use an ID of a shared block, want it refused")
	}
}

func TestSecretOfASharedBlockIsRandomAndNotListed(t *testing.T) {
	t.Parallel()
	one, other := newTestStore(t, 1), newTestStore(t, 1)
	one.newID(subjectNumber(1))
	other.newID(subjectNumber(1))
	if secret := one.blocks[1].secret; len(secret) < 26 || secret == other.blocks[1].secret {
		t.Errorf("two stores have the secrets %q and %q, want long and different ones", secret, other.blocks[1].secret)
	}

	page := one.ListBlocks(store.ProducerBlockQuery{Principal: subjectNumber(1), Before: math.MaxInt64, Limit: 9})
	if page.NextID != -1 || len(page.Blocks) != 2 || page.Blocks[0].Owner != "jwt:" {
		t.Errorf("the listing is %+v, want no next ID, and a block of the owner jwt: above the gap", page)
	}
}

func TestSubjectsCannotExhaustTheIDs(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.apply(encodeBlock(0, sequence.Max/2, ownerSkipped))

	id := s.newID(subjectNumber(1))
	if _, err := s.CheckOwner(id, subjectNumber(1)); err != nil || strings.HasPrefix(s.blockOf(id).Owner, ownerShared) {
		t.Errorf("in the upper half, the ID is in the block of %q (%v), want an ordinary block", s.blockOf(id).Owner, err)
	}
}
