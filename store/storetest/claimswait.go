package storetest

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/oncelog/oncelog/store"
)

// waiting claims in the background. The channel gives what came of it.
func (e *env) waiting(ctx context.Context, c store.Claim) <-chan []store.Lease {
	out := make(chan []store.Lease, 1)
	go func() {
		got, err := e.Claim(ctx, c)
		if err != nil {
			e.t.Errorf("claim %+v: %v", c, err)
		}
		out <- got
	}()
	return out
}

// claimsWait: a claim waits for records, also in new partitions, for a lease to be given back or taken
// away, and no longer than it is asked to.
func claimsWait(e *env) {
	p := e.named("empty", 2)
	q := store.Partition{Topic: "empty", Number: 1}
	got := func(leases <-chan []store.Lease, partition int) store.Lease {
		e.t.Helper()
		all := <-leases
		if len(all) != 1 || all[0].Partition != partition || all[0].NextOffset != 0 {
			e.t.Fatalf("%+v, want partition %d from its first record", all, partition)
		}
		return all[0]
	}
	a := e.waiting(e.ctx, claim(p, "c", "a"))
	e.stored(plain(q, "x"), 0)
	got(a, 1)

	b := e.waiting(e.ctx, claim(p, "c", "b"))
	e.leases(upTo(0, claim(p, "c", "a")))
	l := got(b, 1)

	a = e.waiting(e.ctx, claim(p, "c", "a"))
	e.committed(done(q, "c", 0, 0))
	got(a, 1)
	e.notCommitted(done(q, "c", 1, l.Generation), store.CodeConsumerFenced, 0)

	b = e.waiting(e.ctx, claim(p, "c", "b"))
	e.stored(plain(p, "y"), 0)
	got(b, 0)
	// The claim that makes a consumer waits like any other, here until somebody sets it back.
	atEnd := claim(p, "new", "a")
	atEnd.Start = []int64{1, 1}
	a = e.waiting(e.ctx, atEnd)
	e.eventually(p, "new", func(store.Consumer) bool { return true })
	e.committed(store.PositionCommit{Partition: q, Consumer: "new", Rewind: true})
	got(a, 1)

	ctx, cancel := context.WithTimeout(e.ctx, 10*time.Millisecond)
	defer cancel()
	if left := <-e.waiting(ctx, claim(p, "c", "c")); len(left) > 0 {
		e.t.Errorf("%+v after the end", left)
	}

	hers := claim(p, "new", "b")
	hers.Principal = "alice"
	b = e.waiting(e.ctx, hers)
	e.eventually(p, "new", func(c store.Consumer) bool { return c.Owner == "alice" })
	e.grow(p.Topic, 3)
	e.stored(plain(store.Partition{Topic: p.Topic, Number: 2}, "z"), 0)
	got(b, 2)
}

// claimsAgain: a claim ends an earlier one of the same member that is still waiting, which takes
// nothing away from it.
func claimsAgain(e *env) {
	p := e.named("empty", 1)
	for i := range int64(100) {
		c := claim(p, fmt.Sprintf("c%d", i), "m")
		c.Start = []int64{i}
		earlier := e.waiting(e.ctx, c)
		e.eventually(p, c.Consumer, func(store.Consumer) bool { return true })
		e.stored(plain(p, "x"), i) // at which both look
		leases, err := e.Claim(e.ctx, c)
		<-earlier
		if err != nil || len(leases) != 1 {
			e.t.Fatalf("%+v, %v", leases, err)
		}
		e.committed(done(p, c.Consumer, i+1, leases[0].Generation))
	}
	hers := claim(e.named("hers", 1), "c", "m")
	hers.Principal = "alice"
	waiting := e.waiting(e.ctx, hers)
	e.eventually(store.Partition{Topic: "hers"}, "c", func(store.Consumer) bool { return true })
	_, err := e.as("bob").look(hers)
	e.coded("claim of a stranger", err, store.CodeForbidden)
	e.stored(plain(store.Partition{Topic: "hers"}, "x"), 0)
	if leases := <-waiting; len(leases) != 1 {
		e.t.Errorf("a stranger has ended the claim: %+v", leases)
	}
}

// eventually waits until a consumer is there and is as it should.
func (e *env) eventually(p store.Partition, consumer string, is func(store.Consumer) bool) {
	e.t.Helper()
	for {
		c, err := e.Consumer(e.ctx, p.Topic, consumer)
		if err == nil && is(c) {
			return
		}
		if err != nil && store.CodeOf(err) != store.CodeUnknownConsumer {
			e.t.Fatal(err)
		}
		runtime.Gosched()
	}
}

// claimsDeletedTopic: who waits for another to give a partition back hears that there is none any
// more.
func claimsDeletedTopic(e *env) {
	p := e.filled(1, 10)
	held := claim(p, "c", "m")
	held.TTL = time.Hour
	e.leased(held, 0)
	wait := make(chan error)
	go func() {
		c := claim(p, "c", "other")
		c.Principal = "alice"
		_, err := e.Claim(e.ctx, c)
		wait <- err
	}()
	e.eventually(p, "c", func(c store.Consumer) bool { return c.Owner == "alice" })
	if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	e.coded("claim", <-wait, store.CodeUnknownTopic)
}

// claimsDeletedConsumer: a claim that waits does not bring back a consumer that is deleted. It knows
// where the old one was to start, or not even that.
func claimsDeletedConsumer(e *env) {
	p := e.filled(1, 10)
	c := claim(p, "c", "m")
	c.Start = []int64{10}
	e.leases(c)
	c.Principal = "alice"
	waiting := e.waiting(e.ctx, c)
	e.eventually(p, "c", func(c store.Consumer) bool { return c.Owner == "alice" })
	if err := e.DeleteConsumer(e.ctx, p.Topic, "c", "alice"); err != nil {
		e.t.Fatal(err)
	}
	e.stored(plain(p, "x"), 10)
	if leases := <-waiting; len(leases) > 0 {
		e.t.Errorf("%+v of a consumer that was deleted", leases)
	}
	_, err := e.Consumer(e.ctx, p.Topic, "c")
	e.coded("consumer", err, store.CodeUnknownConsumer)
}

// claimsLeaseEnds: whoever waits for a partition gets it when the lease ends, and not before.
func claimsLeaseEnds(e *env) {
	p := e.filled(1, 10)
	c := claim(p, "c", "a")
	c.TTL = 50 * time.Millisecond
	held := e.leased(c, 0)
	c.Member = "b"
	ctx, cancel := context.WithTimeout(e.ctx, time.Minute)
	defer cancel()
	next := <-e.waiting(ctx, c)
	if len(next) != 1 || next[0].ExpiresAt.Add(-c.TTL).Before(held.ExpiresAt) {
		e.t.Errorf("%+v while another had it until %v", next, held.ExpiresAt)
	}
}
