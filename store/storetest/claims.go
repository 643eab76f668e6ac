package storetest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testClaims(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"order":     claimsOrder,
		"give-back": claimsGiveBack,
		"unused":    claimsUnused,
		"expiry":    claimsExpiry,
		"start":     claimsStart,
		"beyond":    claimsStartBeyondEnd,
		"trimmed":   claimsTrimmed,
		"wait":      claimsWait,
		"again":     claimsAgain,
		"growth":    claimsGrowth,
		"deletion":  claimsDeletion,
		"no-topic":  claimsDeletedTopic,
		"deleted":   claimsDeletedConsumer,
		"share":     claimsShare,
		"restart":   claimsRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("consumers")
			test(e)
		})
	}
	t.Run("lease-ends", func(t *testing.T) {
		clock := &Clock{}
		e := newEnvOver(t, f, clock, f.Open(t, clock))
		e.needs("consumers")
		claimsLeaseEnds(e)
	})
}

// claim asks for all partitions, for ten seconds.
func claim(p store.Partition, consumer, member string) store.Claim {
	return store.Claim{Topic: p.Topic, Consumer: consumer, Member: member, MaxPartitions: 10, TTL: 10 * time.Second}
}

// look claims without waiting.
func (e *env) look(c store.Claim) ([]store.Lease, error) {
	c.Principal = e.principal
	return look(e.ctx, e, c)
}

func look(ctx context.Context, s store.Consumers, c store.Claim) ([]store.Lease, error) {
	ctx, cancel := context.WithDeadline(ctx, time.Now())
	defer cancel()
	return s.Claim(ctx, c)
}

// leases claims what there is, and expects the partitions in their order.
func (e *env) leases(c store.Claim, partitions ...int) []store.Lease {
	e.t.Helper()
	got, err := e.look(c)
	var numbers []int
	for _, l := range got {
		numbers = append(numbers, l.Partition)
	}
	if err != nil || !slices.Equal(numbers, partitions) {
		e.t.Fatalf("claim %+v: %+v, %v; want partitions %v", c, got, err, partitions)
	}
	return got
}

// leased claims what there is, expects it to begin at these offsets, and gives the first.
func (e *env) leased(c store.Claim, offsets ...int64) store.Lease {
	e.t.Helper()
	got, err := e.look(c)
	var begin []int64
	for _, l := range got {
		begin = append(begin, l.NextOffset)
	}
	slices.Sort(begin)
	want := slices.Sorted(slices.Values(offsets))
	if err != nil || !slices.Equal(begin, want) {
		e.t.Fatalf("claim %+v: %+v, %v; want records from %v", c, got, err, offsets)
	}
	return got[0]
}

func upTo(n int, c store.Claim) store.Claim {
	c.MaxPartitions = n
	return c
}

// claimsOrder: the partition that has been free the longest comes first, whether its lease was
// given back, taken away or has ended.
func claimsOrder(e *env) {
	p := e.filled(4, 10)
	e.leases(upTo(1, claim(p, "c", "long")), 0)
	e.clock.Add(time.Second)
	short := upTo(1, claim(p, "c", "short"))
	short.TTL = 2 * time.Second
	e.leases(short, 1) // until 3 s
	e.leases(upTo(1, claim(p, "c", "back")), 2)
	third := e.leases(upTo(1, claim(p, "c", "taken")), 3)[0]
	e.leases(claim(p, "c", "late"))
	if e.f.Traits.RealTime {
		return
	}
	e.clock.Add(3 * time.Second)
	e.leases(upTo(0, claim(p, "c", "back"))) // at 4 s
	e.clock.Add(time.Second)
	e.committed(done(store.Partition{Topic: p.Topic, Number: 3}, "c", 2, 0)) // at 5 s
	e.clock.Add(5 * time.Second)                                             // the first lease has ended at 10 s
	got := e.leases(upTo(3, claim(p, "c", "late")), 1, 2, 3)
	if slices.ContainsFunc(got, func(l store.Lease) bool { return l.Generation <= third.Generation }) {
		e.t.Errorf("%+v after generation %d", got, third.Generation)
	}
	e.leases(claim(p, "c", "last"), 0)
}

// claimsGiveBack: a claim gives back what the member holds, and fences its former self.
func claimsGiveBack(e *env) {
	p := e.filled(2, 10)
	e.leases(claim(p, "c", "a"), 0, 1)
	e.leases(claim(p, "c", "b"))
	e.leases(claim(p, "other", "b"), 0, 1) // another consumer
	e.clock.Add(time.Second)
	first := e.leases(upTo(1, claim(p, "c", "a")), 0)[0]
	second := e.leases(claim(p, "c", "b"), 1)[0]
	e.clock.Add(time.Second)
	again := e.leases(claim(p, "c", "a"), 0)[0]
	if again.Generation <= second.Generation || second.Generation <= first.Generation {
		e.t.Errorf("generations %d, %d, %d", first.Generation, second.Generation, again.Generation)
	}
	e.notCommitted(done(p, "c", 5, first.Generation), store.CodeConsumerFenced, 0)
	e.committed(done(p, "c", 5, again.Generation))
	e.leases(upTo(0, claim(p, "c", "a")))
	if at := e.at(p, "c", 5); at.Holder != "" || !at.ExpiresAt.IsZero() {
		e.t.Errorf("%+v", at)
	}
	// Nobody has claimed it since, so a late commit counts. But it is no new lease.
	e.committed(done(p, "c", 6, again.Generation))
	if got := e.leases(claim(p, "c", "c"), 0)[0]; got.NextOffset != 6 {
		e.t.Errorf("%+v", got)
	}
	e.notCommitted(done(p, "c", 7, again.Generation), store.CodeConsumerFenced, 6)
}

// claimsUnused: a partition whose lease the member could not use keeps its place in line.
func claimsUnused(e *env) {
	p := e.filled(3, 10)
	c := claim(p, "c", "m")
	for i := range 3 {
		e.leases(upTo(1, c), i)
		e.clock.Add(time.Second)
	}
	c.Unused = e.leases(upTo(2, c), 0, 1)
	e.clock.Add(time.Second)
	e.leases(upTo(1, c), 0)
	e.clock.Add(time.Second)
	c.Unused = nil
	e.leases(c, 1, 2, 0)
}

// claimsExpiry: a lease ends its time after the claim or the last commit.
func claimsExpiry(e *env) {
	if e.f.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}
	p := e.filled(1, 10)
	mine, other := claim(p, "c", "a"), claim(p, "c", "b")
	l := e.leased(mine, 0)
	if want := e.clock.Now().Add(10 * time.Second); !sameTime(l.ExpiresAt, want) || !sameTime(e.at(p, "c", 0).ExpiresAt, want) {
		e.t.Errorf("%+v, want it to end at %v", l, want)
	}
	e.clock.Add(9 * time.Second)
	e.committed(done(p, "c", 0, l.Generation)) // only renews it
	e.clock.Add(10*time.Second - time.Millisecond)
	e.leases(other)
	if at := e.at(p, "c", 0); at.Holder != "a" {
		e.t.Errorf("%+v", at)
	}
	e.notCommitted(done(p, "c", 1, l.Generation+1), store.CodeConsumerFenced, 0) // renews nothing
	e.clock.Add(time.Millisecond)
	if at := e.at(p, "c", 0); at.Holder != "" || !at.ExpiresAt.IsZero() || at.Generation != l.Generation {
		e.t.Errorf("%+v", at)
	}
	e.committed(done(p, "c", 3, l.Generation)) // late, but nobody has claimed it
	e.leases(other)
	e.clock.Add(10 * time.Second)
	e.leased(other, 3)
	e.notCommitted(done(p, "c", 4, l.Generation), store.CodeConsumerFenced, 3)
}

// claimsStart: the first claim says where a consumer starts, later ones are not asked.
func claimsStart(e *env) {
	p := e.filled(3, 10)
	e.trim(store.Partition{Topic: p.Topic, Number: 2}, 4, 4)
	c := claim(p, "c", "m")
	c.Start = []int64{10, 7}
	l := e.leased(c, 7, 4) // there is nothing to read in the first
	c.Start = []int64{0, 0, 0}
	if again := e.leased(c, 7, 4); again.Trimmed != 0 || l.Trimmed != 0 {
		e.t.Errorf("%+v, then %+v", l, again)
	}
	e.at(p, "c", 10)
	_, err := e.look(claim(store.Partition{Topic: "none"}, "c", "m"))
	e.coded("topic", err, store.CodeUnknownTopic)
	_, err = e.look(claim(p, "no name", "m"))
	e.coded("name", err, store.CodeInvalidArgument)
	_, err = e.Consumer(e.ctx, p.Topic, "other")
	e.coded("consumer", err, store.CodeUnknownConsumer)
}

// claimsStartBeyondEnd: a start that was worked out for an earlier topic of the same name must not skip future records.
func claimsStartBeyondEnd(e *env) {
	p := e.filled(1, 2)
	c := claim(p, "c", "m")
	c.Start = []int64{10}
	e.leases(c)
	e.at(p, "c", 2)
	e.stored(plain(p, "next"), 2)
	e.leased(c, 2)
}

// claimsTrimmed: records that were removed before they were committed are counted. Where nothing
// is left there is nothing to claim.
func claimsTrimmed(e *env) {
	p := e.filled(1, 10)
	l := e.leased(claim(p, "c", "m"), 0)
	e.committed(done(p, "c", 2, l.Generation))
	e.trim(p, 5, 5)
	if l = e.leased(claim(p, "c", "m"), 5); l.Trimmed != 3 {
		e.t.Errorf("%+v, want 3 records trimmed", l)
	}
	e.at(p, "c", 2)
	e.trim(p, 10, 10)
	e.leases(claim(p, "c", "m"))
	e.stored(plain(p, "x"), 10)
	if l = e.leased(claim(p, "c", "m"), 10); l.Trimmed != 8 {
		e.t.Errorf("%+v, want 8 records trimmed", l)
	}
}

// claimsGrowth: partitions that are added later start at their first record.
func claimsGrowth(e *env) {
	p := e.filled(1, 10)
	c := claim(p, "c", "a")
	c.Start = []int64{10}
	e.leases(c)
	e.grow(p.Topic, 3)
	q := store.Partition{Topic: p.Topic, Number: 2}
	e.stored(plain(q, "x"), 0)
	e.stored(plain(q, "y"), 1)
	e.at(q, "c", 0)
	l := e.leases(c, 2)[0]
	e.committed(done(q, "c", 1, l.Generation))
	e.at(q, "c", 1)
	e.at(p, "c", 10)
}

// claimsDeletion: neither a deleted consumer nor a deleted topic brings generations back.
func claimsDeletion(e *env) {
	p := e.filled(1, 10)
	highest := int64(0)
	for i := range 6 {
		l := e.leased(claim(p, "c", "m"), 0)
		if l.Generation <= highest {
			e.t.Fatalf("generation %d after %d", l.Generation, highest)
		}
		highest = l.Generation
		e.coded("delete that of an earlier owner", e.DeleteConsumer(e.ctx, p.Topic, "c", "earlier"), store.CodeForbidden)
		e.committed(done(p, "c", 4, l.Generation))
		if err := e.DeleteConsumer(e.ctx, p.Topic, "c", ""); err != nil {
			e.t.Fatal(err)
		}
		e.notCommitted(done(p, "c", 5, l.Generation), store.CodeUnknownConsumer, 0)
		e.coded("delete again", e.DeleteConsumer(e.ctx, p.Topic, "c", ""), store.CodeUnknownConsumer)
		if e.f.Reopen != nil && i%2 == 0 {
			e.restart(i == 2)
		}
		if i%3 == 0 {
			if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
				e.t.Fatal(err)
			}
			_, err := e.Consumers(e.ctx, p.Topic)
			e.coded("consumers", err, store.CodeUnknownTopic)
			e.named(p.Topic, 1)
			e.stored(plain(p, "x", "y", "z", "0", "1"), 0)
		}
		e.leased(claim(p, "c", "m"), 0)
		e.notCommitted(done(p, "c", 5, l.Generation), store.CodeConsumerFenced, 0)
		if err := e.DeleteConsumer(e.ctx, p.Topic, "c", ""); err != nil {
			e.t.Fatal(err)
		}
	}
}

// claimsShare: however many members claim and commit at once, each record is committed once, in
// the order of its partition.
func claimsShare(e *env) {
	const members, partitions, records = 6, 3, 12
	p := e.filled(partitions, records)
	committed := make(chan []store.PositionCommit, members)
	for m := range members {
		go func() {
			var mine []store.PositionCommit
			defer func() { committed <- mine }()
			for {
				leases, err := e.look(upTo(1, claim(p, "c", string(rune('a'+m)))))
				if err != nil {
					e.t.Errorf("claim: %v", err)
					return
				}
				for _, l := range leases {
					c := store.PositionCommit{
						Partition: store.Partition{Topic: p.Topic, Number: l.Partition}, Consumer: "c",
						NextOffset: l.NextOffset + 1, Generation: l.Generation,
					}
					if err := e.positions(c); err != nil {
						e.t.Errorf("commit %+v: %v", c, err)
						return
					}
					mine = append(mine, c)
				}
				all, err := e.Consumer(e.ctx, p.Topic, "c")
				if err != nil || !slices.ContainsFunc(all.Partitions, func(at store.ConsumerPosition) bool { return at.Lag > 0 }) {
					return
				}
			}
		}()
	}
	seen := map[store.PositionCommit]int{}
	for range members {
		for _, c := range <-committed {
			c.Generation = 0
			seen[c]++
		}
	}
	for c, n := range seen {
		if n != 1 {
			e.t.Errorf("%+v was committed %d times", c, n)
		}
	}
	if len(seen) != partitions*records {
		e.t.Errorf("%d commits, want %d", len(seen), partitions*records)
	}
}

// claimsRestart: positions, leases and generations survive.
func claimsRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	p := e.filled(2, 10)
	l := e.leases(upTo(1, claim(p, "c", "a")), 0)[0]
	for i := range int64(4) {
		e.committed(done(p, "c", i, l.Generation))
		before := e.at(p, "c", i)
		e.restart(i%2 == 0)
		after := e.at(p, "c", i)
		if !sameTime(before.CommittedAt, after.CommittedAt) || !sameTime(before.ExpiresAt, after.ExpiresAt) ||
			before.Holder != after.Holder || before.Generation != after.Generation {
			e.t.Errorf("%+v, before the restart %+v", after, before)
		}
		e.clock.Add(time.Second)
	}
	other := e.leases(claim(p, "c", "b"), 1)[0]
	if other.Generation <= l.Generation {
		e.t.Errorf("generation %d after %d", other.Generation, l.Generation)
	}
}
