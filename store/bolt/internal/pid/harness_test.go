package pid

import (
	"cmp"
	"math/rand/v2"
	"testing"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A testStore drives a Registry as the store does. Its partitions are plain numbers.
type testStore struct {
	t    *testing.T
	rnd  *rand.Rand
	disk []row.Row // the block rows that are durable
	Registry[int]
}

func newTestStore(t *testing.T, seed uint64) *testStore {
	t.Helper()
	s := &testStore{t: t, rnd: rand.New(rand.NewPCG(seed, 0))}
	s.restart(noCorruptRow)
	return s
}

const noCorruptRow = -1

// restart forgets all state in memory, and loads the blocks from the disk, except for the row with the given index.
func (s *testStore) restart(corruptRow int) {
	s.Registry = NewRegistry(cmp.Compare[int])
	s.random = s.rnd.Int64N
	for i, r := range s.disk {
		if i == corruptRow {
			s.ApplyCorruptBlockRow(r.Key)
		} else {
			s.apply(r)
		}
	}
	s.MarkAllIssued()
}

func (s *testStore) apply(rows ...row.Row) {
	for _, r := range rows {
		if err := s.ApplyBlockRow(r.Key, r.Value); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *testStore) reserve(owner string) []row.Row {
	rows, err := s.Reserve(owner)
	if err != nil {
		s.t.Fatal(err)
	}
	return rows
}

func (s *testStore) newID(owner string) int64 {
	for range 2 {
		if id, ok := s.Issue(owner); ok {
			return id
		}
		rows := s.reserve(owner)
		s.disk = append(s.disk, rows...)
		s.apply(rows...)
	}
	s.t.Fatal("a new block has no ID")
	return 0
}
