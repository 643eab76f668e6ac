package pid

import (
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// claim claims a name, which it creates if necessary.
func (s *testStore) claim(name, principal string) (*Named[int], error) {
	n := s.ByName(name)
	if n == nil {
		n = NewNamed[int](name, s.newID(OwnerNamed))
	}
	n, err := n.Claim(principal)
	if err == nil {
		err = s.ApplyNameRow(name, row.Encode(n.NameRow))
	}
	return n, err
}

func TestClaimsKeepTheIDAndRaiseTheEpoch(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	s.OmitGap()

	// The first claim is made without access control, so the second one makes anna the owner.
	for epoch, principal := range []string{"", "anna", "anna"} {
		n, err := s.claim("billing", principal)
		if want := (NameRow{ID: 0, Epoch: int64(epoch), Owner: principal}); err != nil || n.NameRow != want {
			t.Fatalf("got %+v and %v, want %+v", n, err, want)
		}
	}

	for _, principal := range []string{"", "ben"} {
		if _, err := s.claim("billing", principal); store.CodeOf(err) != store.CodeForbidden {
			t.Errorf("%q claims anna's name: got %v, want the code %q", principal, err, store.CodeForbidden)
		}
	}

	if owner, isNamed, err := s.Owner(0); owner != "anna" || !isNamed || err != nil {
		t.Errorf("Owner = %q, named %t, %v; want anna's named producer", owner, isNamed, err)
	}
	if s.NameCount("") != 0 || s.NameCount("anna") != 1 {
		t.Errorf("the names are counted as %v, want only one for anna", s.nameCountByOwner)
	}
}

func TestDeletingANameInvalidatesItsID(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	old, err := s.claim("billing", "anna")
	if err != nil {
		t.Fatal(err)
	}

	if err := s.ApplyNameRow("billing", nil); err != nil || s.NameCount("anna") != 0 {
		t.Fatalf("the deletion returned %v and left anna %d names, want nil and 0", err, s.NameCount("anna"))
	}

	if n, err := s.claim("billing", "anna"); err != nil || n.ID == old.ID {
		t.Errorf("the name was created again as %+v, %v; want another ID than %d", n, err, old.ID)
	}
	if _, err := s.CheckOwner(old.ID, "anna"); store.CodeOf(err) != store.CodeUnknownProducerID {
		t.Errorf("the old ID got %v, want the code %q", err, store.CodeUnknownProducerID)
	}
}

func TestPartitionsOfANameSurviveAClaim(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, 1)
	n, err := s.claim("billing", "")
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range []int{3, 1, 2, 3} {
		s.AddPartition(n.ID, p)
	}
	s.AddPartition(n.ID+1, 4) // an ID without a name
	if _, err := s.claim("billing", ""); err != nil {
		t.Fatal(err)
	}

	s.RemovePartition(n.ID, 2)
	if got, want := s.ByID(n.ID).Partitions(), []int{1, 3}; !slices.Equal(got, want) {
		t.Errorf("got the partitions %v, want %v", got, want)
	}
}
