package storetest

import (
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

func testNames(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"claim":          namesClaim,
		"fenced":         namesFenced,
		"another-source": namesAnotherSource,
		"kept":           namesKept,
		"delete":         namesDelete,
		"owners":         namesOwners,
		"concurrent":     namesConcurrent,
		"takeover":       namesTakeover,
		"restart":        namesRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("names", "expire-producer")
			test(e)
		})
	}
}

// claimed claims a name and expects the epoch.
func (e *env) claimed(name string, epoch int64) store.NamedProducer {
	e.t.Helper()
	n, created, err := e.ClaimName(e.ctx, name, e.principal)
	if err != nil || n.Epoch != epoch || created != (epoch == 0) || n.Name != name {
		e.t.Fatalf("claim of %s: %+v, created %v, %v; want epoch %d", name, n, created, err, epoch)
	}
	return n
}

// place is where a name stands in a partition: its next sequence, 0 if the partition is not listed.
func placeOf(n store.NamedProducer, p store.Partition) int64 {
	for _, s := range n.States {
		if s.Partition == p {
			return s.NextSeq
		}
	}
	return 0
}

// outcome expects a fenced batch, and what is said about its first try.
func (e *env) outcome(a store.Append, current int64, want sequence.Outcome, original int64) {
	e.t.Helper()
	d := e.refused(a, store.CodeProducerFenced).Sequence
	if d == nil || !same(d.CurrentEpoch, &current) || d.Outcome != want || d.OriginalOffset != original {
		e.t.Fatalf("append %s: %+v; want epoch %d, outcome %d, original %d", show(a), d, current, want, original)
	}
}

// namesClaim: sequences go on over epochs, and only the claimed one may write.
func namesClaim(e *env) {
	p, q := e.named("two", 2), store.Partition{Topic: "two", Number: 1}
	first := e.claimed("importer", 0)
	if len(first.States) != 0 {
		e.t.Errorf("a new name has states: %+v", first.States)
	}
	e.stored(seq(p, first.ID, 0, 0, 2), 0)
	e.refused(seq(p, first.ID, 1, 2, 1), store.CodeProducerFenced) // only a claim changes the epoch
	second := e.claimed("importer", 1)
	if second.ID != first.ID || placeOf(second, p) != 2 || placeOf(second, q) != 0 || len(second.States) != 1 || second.States[0].LastOffset != 1 {
		e.t.Errorf("claim %+v", second)
	}
	e.out(seq(q, first.ID, 1, 2, 1), 0, nil, new(int64(1))) // the claim counts here, too
	e.stored(seq(p, first.ID, 1, 2, 3), 2)
	e.stored(seq(q, first.ID, 1, 0, 1), 0)
	shown, err := e.Name(e.ctx, "importer")
	if err != nil || shown.Epoch != 1 || placeOf(shown, p) != 5 || placeOf(shown, q) != 1 {
		e.t.Errorf("%+v, %v", shown, err)
	}
	for _, bad := range []string{"", "..", "a b", "ü"} {
		_, _, err := e.ClaimName(e.ctx, bad, "")
		e.coded("name "+bad, err, store.CodeInvalidArgument)
	}
}

// namesFenced: who was fenced learns what became of a batch.
func namesFenced(e *env) {
	p := e.topic()
	id := e.claimed("n", 0).ID
	e.stored(seq(p, id, 0, 0, 2), 0)
	e.claimed("n", 1)
	e.outcome(seq(p, id, 0, 0, 2), 1, sequence.Applied, 0)
	e.outcome(seq(p, id, 0, 2, 1), 1, sequence.NotApplied, -1)
	e.stored(seq(p, id, 1, 2, 1), 2)
	e.outcome(seq(p, id, 0, 0, 2), 1, sequence.Applied, 0)
	e.outcome(seq(p, id, 0, 2, 1), 1, sequence.NotApplied, -1) // the successor has stored another one
	for i := range int64(5) {
		e.stored(seq(p, id, 1, 3+i, 1), 3+i)
	}
	e.outcome(seq(p, id, 0, 0, 2), 1, sequence.Unknown, -1)
	e.stored(seqOf(p, id, 1, 8, Batch("tick", 1)), 8)
	e.outcome(seqOf(p, id, 0, 8, Batch("tick", 1)), 1, sequence.NotApplied, -1) // the successor's only looks the same
}

// namesAnotherSource: what an earlier epoch stored is a duplicate only if it is the same batch.
func namesAnotherSource(e *env) {
	p := e.topic()
	id := e.claimed("n", 0).ID
	for i := range int64(3) {
		e.stored(seqOf(p, id, 0, 2*i, Batch("lines", 2)), 2*i)
	}
	e.claimed("n", 1)
	e.duplicate(seqOf(p, id, 1, 0, Batch("lines", 2)), 0)
	e.reused(seqOf(p, id, 1, 0, Batch("other", 2)), 0)
	e.overlap(seqOf(p, id, 1, 0, Batch("lines", 3)), 6)
	e.overlap(seqOf(p, id, 1, 5, Batch("lines", 2)), 6)
	for i := range int64(6) {
		e.stored(seqOf(p, id, 1, 6+i, Batch("more", 1)), 6+i)
	}
	e.overlap(seqOf(p, id, 1, 0, Batch("lines", 2)), 12) // can no longer be compared
	e.forgotten(seqOf(p, id, 1, 6, Batch("more", 1)))    // its own
	e.bounds(p, 0, 12)
}

// namesKept: neither time nor other producers nor trimming make a name lose its place.
func namesKept(e *env) {
	p := e.topic(func(c *store.Config) { c.ProducerExpiryMs, c.MaxProducers = 10*second, 1 })
	id := e.claimed("n", 0).ID
	e.stored(seq(p, id, 0, 0, 1), 0)
	a, b := e.pid(), e.pid()
	e.stored(seq(p, a, 0, 0, 1), 1)
	e.stored(seq(p, b, 0, 0, 1), 2)
	e.sweep()
	e.expired(seq(p, a, 0, 1, 1), 0, 0)
	e.duplicate(seq(p, id, 0, 0, 1), 0)
	e.clock.Add(time.Hour)
	if s := e.state(p, id); !s.ExpiresAt.IsZero() {
		e.t.Errorf("a name expires at %v", s.ExpiresAt)
	}
	e.coded("expire a name", e.ExpireProducer(e.ctx, p, id), store.CodeInvalidArgument)
	e.trim(p, 3, 3)
	e.duplicate(seq(p, id, 0, 0, 1), 0)
	if n := e.claimed("n", 1); placeOf(n, p) != 1 {
		e.t.Errorf("%+v", n)
	}
	e.stored(seq(p, id, 1, 1, 1), 3)
}

// namesDelete: the id is never used again, and the name starts anew.
func namesDelete(e *env) {
	p := e.topic()
	_, err := e.Name(e.ctx, "n")
	e.coded("name", err, store.CodeUnknownProducerID)
	e.coded("delete", e.DeleteName(e.ctx, "n", ""), store.CodeUnknownProducerID)
	id := e.claimed("n", 0).ID
	e.stored(seq(p, id, 0, 0, 1), 0)
	e.coded("delete that of an earlier owner", e.DeleteName(e.ctx, "n", "earlier"), store.CodeForbidden)
	if got := e.NameOf(id); got != "n" {
		e.t.Errorf("the name of the id is %q", got)
	}
	if err := e.DeleteName(e.ctx, "n", ""); err != nil {
		e.t.Fatal(err)
	}
	if got := e.NameOf(id); got != "" {
		e.t.Errorf("after it was deleted, the name of the id is %q", got)
	}
	for range 2 {
		e.refused(seq(p, id, 0, 1, 1), store.CodeUnknownProducerID)
		e.refused(seq(p, id, 1, 0, 1), store.CodeUnknownProducerID)
		_, err = e.Name(e.ctx, "n")
		e.coded("deleted name", err, store.CodeUnknownProducerID)
		_, err = e.Producer(e.ctx, id)
		e.coded("deleted producer", err, store.CodeUnknownProducerID)
		if e.f.Reopen != nil {
			e.restart(true)
		}
	}
	again := e.claimed("n", 0)
	if again.ID == id || len(again.States) != 0 {
		e.t.Errorf("%+v after id %d", again, id)
	}
	e.stored(seq(p, again.ID, 0, 0, 1), 1)
	if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	if n := e.claimed("n", 1); len(n.States) != 0 {
		e.t.Errorf("a name has states in a deleted topic: %+v", n)
	}
}

// namesOwners: a name belongs to whoever created it, one of nobody to the first who claims it.
func namesOwners(e *env) {
	p := e.topic()
	alice, bob := e.as("alice"), e.as("bob")
	id := alice.claimed("hers", 0).ID
	for _, stranger := range []*env{bob, e} {
		_, _, err := stranger.ClaimName(e.ctx, "hers", stranger.principal)
		e.coded("claim of a stranger", err, store.CodeForbidden)
		stranger.refused(seq(p, id, 0, 0, 1), store.CodeForbidden)
	}
	alice.stored(seq(p, id, 0, 0, 1), 0)
	e.owner(id, "alice")
	old := e.claimed("old", 0).ID
	bob.claimed("old", 1)
	e.owner(old, "bob")
	_, _, err := e.ClaimName(e.ctx, "old", "")
	e.coded("claim of the one before", err, store.CodeForbidden)
	e.refused(seq(p, old, 1, 0, 1), store.CodeForbidden)
	bob.stored(seq(p, old, 1, 0, 1), 1)
}

// namesConcurrent: of many who claim at once, each gets an epoch of its own.
func namesConcurrent(e *env) {
	const clients = 20
	var mu sync.Mutex
	epochs, ids := map[int64]int{}, map[int64]bool{}
	created := 0
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			n, isNew, err := e.ClaimName(e.ctx, "n", "")
			if err != nil {
				e.t.Errorf("claim: %v", err)
			}
			mu.Lock()
			defer mu.Unlock()
			epochs[n.Epoch]++
			ids[n.ID] = true
			if isNew {
				created++
			}
		})
	}
	wg.Wait()
	if len(epochs) != clients || len(ids) != 1 || created != 1 {
		e.t.Errorf("%d clients got epochs %v of ids %v, %d of them new", clients, epochs, ids, created)
	}
}

// namesTakeover: what the previous holder has stored is counted in the answer, and nothing of it
// comes later.
func namesTakeover(e *env) {
	p := e.topic()
	n := e.claimed("n", 0)
	for epoch := range int64(10) {
		var wg sync.WaitGroup
		begun := make(chan struct{})
		stored := placeOf(n, p)
		wg.Go(func() {
			for i := 0; ; i++ {
				_, err := e.commit(e.ctx, seq(p, n.ID, epoch, stored, 1))
				if i == 0 {
					close(begun)
				}
				if err != nil {
					if store.CodeOf(err) != store.CodeProducerFenced {
						e.t.Errorf("append: %v", err)
					}
					return
				}
				stored++
			}
		})
		<-begun
		next := e.claimed("n", epoch+1)
		wg.Wait()
		if placeOf(next, p) != stored {
			e.t.Fatalf("the claim says %d, but %d have been stored", placeOf(next, p), stored)
		}
		n = next
	}
	e.bounds(p, 0, placeOf(n, p))
}

// namesRestart: names, epochs and places survive.
func namesRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	p := e.topic(func(c *store.Config) { c.SegmentBytes = store.MinSegmentBytes })
	id := e.claimed("n", 0).ID
	next := int64(0)
	for epoch := range int64(8) {
		for range 4 {
			e.stored(seq(p, id, epoch, next, 1), next)
			next++
		}
		if epoch == 5 {
			e.trim(p, next, next)
		}
		e.restart(epoch%2 == 0)
		e.duplicate(seq(p, id, epoch, next-1, 1), next-1)
		if n := e.claimed("n", epoch+1); n.ID != id || placeOf(n, p) != next {
			e.t.Fatalf("%+v, want the next sequence %d", n, next)
		}
		e.outcome(seq(p, id, epoch, next-1, 1), epoch+1, sequence.Applied, next-1)
	}
	e.verifyAll(p)
}
