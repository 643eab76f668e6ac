package consumers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/internal/position"
	"github.com/oncelog/oncelog/store/offsets"
)

// newTestRegistry returns a registry whose clock only measures ages.
func newTestRegistry(memoryLimit int) *Registry {
	r := NewRegistry(clock.New(nil, nil), memoryLimit)
	return &r
}

// leased returns a position at offset 10 that has completed the offsets 12 to 14. The member "a" holds its lease
// from the time 1000 to 1500, with generation 7.
func leased() Position {
	p := Position{Owner: "anna", Next: 10, Past: position.NewPast()}
	p.Done.Set = offsets.Of(offsets.Range{First: 12, Last: 14})
	p.GrantLease("a", 7, 500*time.Millisecond, 1000)
	return p
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func TestLeaseExpiry(t *testing.T) {
	t.Parallel()
	clk, p := clock.New(nil, nil), leased()
	if before, at := p.LeaseHeld(clk, 1499), p.LeaseHeld(clk, 1500); !before || at {
		t.Errorf("the lease is held at 1499: %t, and at 1500: %t; want true and false", before, at)
	}

	for endedAt, want := range map[int64]int64{1200: 1200, 9000: 1500} {
		ended := leased()
		ended.EndLease(clk, endedAt)
		if ended.LeaseHeld(clk, 1000) || ended.LeaseEnd(clk) != want {
			t.Errorf("a lease that is released at %d has ended at %d, want %d", endedAt, ended.LeaseEnd(clk), want)
		}
	}

	clk.Set(clock.Row{Jumps: []clock.Jump{{At: 61_200, Excess: 60_000}}})
	if !p.LeaseHeld(clk, 61_499) || p.LeaseEnd(clk) != 61_500 {
		t.Errorf("after the wall clock has jumped by a minute, the lease ends at %d, want 61500", p.LeaseEnd(clk))
	}
}

func TestOnlyTheLatestGenerationMayCommit(t *testing.T) {
	t.Parallel()
	p := leased()
	for generation, fenced := range map[int64]bool{0: false, 6: true, 7: false, 8: true} {
		err := p.CheckGeneration(generation)
		if (err != nil) != fenced || fenced && store.CodeOf(err) != store.CodeConsumerFenced {
			t.Errorf("CheckGeneration(%d) = %v, want fenced: %t", generation, err, fenced)
		}
	}
}

func TestCommitRenewsOrEndsTheLease(t *testing.T) {
	t.Parallel()
	r, c := newTestRegistry(0), New("c")
	r.Apply(c, 0, leased())

	for generation, wantEnd := range map[int64]int64{7: 1900, 0: 1400} {
		p := c.Position(0)
		r.Commit(c, &p, &store.PositionCommit{NextOffset: 11, Generation: generation}, 0, 1400)
		if p.Next != 11 || p.CommittedAt != 1400 || p.LeaseEnd(r.clock) != wantEnd {
			t.Errorf("generation %d: got %+v, want offset 11 and a lease that ends at %d", generation, p, wantEnd)
		}
	}

	if p := c.Position(0); p.Next != 10 {
		t.Errorf("before the commit is durable, the consumer is at offset %d, want 10", p.Next)
	}
}

func TestLagOmitsCompletedAndTrimmedOffsets(t *testing.T) {
	t.Parallel()
	r, c := newTestRegistry(0), New("c")
	r.Apply(c, 0, leased())
	p := c.Position(0)

	for earliest := range int64(21) {
		if got, want := p.Describe(0, earliest, 20, r.clock, 1000).Lag, p.Progress().Lag(earliest, 20); got != want {
			t.Errorf("from offset %d on, the lag is %d, want %d", earliest, got, want)
		}
	}
}

// Waking the members at every commit would make each of them claim again for nothing.
func TestWhichChangesWakeWaitingMembers(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]struct {
		edit  func(p *Position)
		wakes bool
	}{
		"progress":                    {func(p *Position) { p.Next++ }, false},
		"a renewal":                   {func(p *Position) { p.Since += 100 }, false},
		"a shorter lease":             {func(p *Position) { p.TTL = 100 }, true},
		"releasing an expired lease":  {func(p *Position) { p.Holder, p.Since = "", 1500 }, true},
		"a rewind":                    {func(p *Position) { p.Next-- }, true},
		"forgetting completed ranges": {func(p *Position) { p.Done.Set = offsets.Set{} }, true},
	} {
		r, c, p := newTestRegistry(0), New("c"), leased()
		r.Apply(c, 0, p)
		freed := c.Freed()

		change.edit(&p)
		r.Apply(c, 0, p)

		if woken := isClosed(freed); woken != change.wakes {
			t.Errorf("%s: woken is %t, want %t", name, woken, change.wakes)
		}
	}
}

func TestMemoryFollowsTheOwner(t *testing.T) {
	t.Parallel()
	r, c := newTestRegistry(0), New("c")
	const partitions = 3
	r.Apply(c, partitions-1, Position{})

	owned := c.WithOwner("anna", partitions)
	for i := range partitions {
		r.Apply(c, i, owned.Position(i))
	}

	r.Apply(c, 0, Position{}) // a row without an owner, as an admin's commit may write
	if got := c.Owner(); got != "anna" {
		t.Errorf("the owner is %q, want anna", got)
	}
	if want := partitions + overheadPositions; r.memory != want || r.memoryByOwner["anna"] != want {
		t.Errorf("the memory is %d, and by owner %v; want %d, all for anna", r.memory, r.memoryByOwner, want)
	}

	freed := c.Freed()
	r.Remove(c)
	if r.memory != 0 || r.memoryByOwner["anna"] != 0 {
		t.Errorf("after the deletion, the memory is %d, and by owner %v; want 0", r.memory, r.memoryByOwner)
	}
	if !isClosed(freed) {
		t.Error("the deletion did not wake the waiting members")
	}
}

func TestMemoryLimit(t *testing.T) {
	t.Parallel()
	r := newTestRegistry(1000)
	var last *Consumer
	for i := 0; r.CheckRoomForConsumer("anna") == nil; i++ {
		if i == 1000 {
			t.Fatal("anna has 1000 consumers, want the limit to be reached earlier")
		}
		last = New(fmt.Sprint(i))
		r.Apply(last, 0, leased())
	}

	if err := r.CheckRoomForConsumer("ben"); err != nil {
		t.Errorf("with anna at her limit, ben's first consumer got %v, want nil", err)
	}

	p := last.Position(0)
	for ranges, fits := range map[int64]bool{0: true, 10: true, 1000: false} {
		commit := &store.PositionCommit{NextOffset: 10, Generation: 7}
		for i := range ranges {
			commit.Done = commit.Done.Union(offsets.Of(offsets.Range{First: 20 + 2*i, Last: 20 + 2*i}))
		}
		if err := r.CheckRoomForCommit(last, &p, commit); (err == nil) != fits {
			t.Errorf("a commit of %d ranges got %v, want it to fit: %t", ranges, err, fits)
		}
	}
}

func TestGenerationsSkipOnceAfterAPossibleRollback(t *testing.T) {
	t.Parallel()
	for _, mayBeRolledBack := range []bool{false, true} {
		r := newTestRegistry(0)
		commit := func(generation int64) {
			if err := r.ApplyGenerationRow(row.Encode(generation)); err != nil {
				t.Fatal(err)
			}
		}

		commit(41)
		r.StartIssuing(mayBeRolledBack)

		// The skip is random, and may be 0. NextGeneration changes nothing, so it can be asked twice.
		first := max(r.NextGeneration(0), r.NextGeneration(0))
		if first < 42 || (first > 42) != mayBeRolledBack {
			t.Errorf("rolled back %t: generation %d follows 41, want more than 42 after a rollback, and else 42",
				mayBeRolledBack, first)
		}
		if got := r.NextGeneration(first); got != first+1 {
			t.Errorf("in the same commit group, the next generation is %d, want %d", got, first+1)
		}

		commit(first)
		if got := r.NextGeneration(0); got != first+1 {
			t.Errorf("in the next commit group, the next generation is %d, want %d", got, first+1)
		}
	}
}

func TestFencedCommitNamesTheMemberThatHasThePartition(t *testing.T) {
	t.Parallel()
	p := leased()
	for holder, want := range map[string]string{"billing-0": `member "billing-0" has claimed`, "": "no member holds"} {
		p.Holder = holder
		if err := p.CheckGeneration(6); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckGeneration = %v, want an error with %q", err, want)
		}
	}
}
