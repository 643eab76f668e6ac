package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// testKeepAndAfter tests the capability "positions": [store.Claim.Keep] and [store.PositionCommit.After].
func testKeepAndAfter(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"keep-expired":       keepSkipsExpiredLease,
		"keep-ended":         keepIgnoresEndedLeases,
		"after":              afterMustBeFinished,
		"after-with-appends": afterGuardsAppends,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("consumers", "keys", "transactions", "done", "positions")
			test(e)
		})
	}
}

// claimKeeping returns a claim for the consumer "c" that keeps one lease.
func claimKeeping(p store.Partition, member string, generation int64) store.Claim {
	c := claim(p, "c", member)
	c.Keep = []int64{generation}
	return c
}

func keepSkipsExpiredLease(e *env) {
	if e.f.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}
	p := e.filled(2, 10)
	kept := e.leases(claim(p, "c", "a"), 0, 1)[0]
	e.clock.Add(time.Minute)
	e.leases(claimKeeping(p, "b", kept.Generation), 1)
	e.committed(done(p, "c", 3, kept.Generation))

	// Keeping a lease does not renew it, so another worker can still take it over.
	e.clock.Add(time.Minute)
	e.leases(claimKeeping(p, "b", kept.Generation), 1)
	e.leases(claim(p, "c", "other"), 0)
	e.notCommitted(done(p, "c", 4, kept.Generation), store.CodeConsumerFenced, 3)
}

// keepIgnoresEndedLeases ends a lease by a seek, by a release, and by a new claim of its own member.
func keepIgnoresEndedLeases(e *env) {
	w := e.working(10)
	w.seek(2)
	lease := e.leased(claimKeeping(w.p, "a", w.lease.Generation), 2)
	e.leases(upTo(0, claim(w.p, "c", "a")))
	lease = e.leased(claimKeeping(w.p, "b", lease.Generation), 2)
	e.leased(claimKeeping(w.p, "b", lease.Generation), 2)
}

func withAfter(c store.PositionCommit, offset int64) store.PositionCommit {
	c.After = &offset
	return c
}

func afterMustBeFinished(e *env) {
	w := e.working(10)
	e.notCommitted(withAfter(w.progress(1, ""), 0), store.CodeConsumerFenced, 0)
	e.committed(w.progress(2, "4-5"))
	for _, unfinished := range []int64{2, 3, 6, 8, 1000} { // it does not count that the commit itself would finish the offset
		e.notCommitted(withAfter(w.progress(7, "8"), unfinished), store.CodeConsumerFenced, 2)
	}
	w.stands(2, "4-5", 6)
	for _, finished := range []int64{0, 1, 4, 5} {
		e.committed(withAfter(w.progress(2, ""), finished))
	}
	e.trim(w.p, 7, 7)
	e.committed(withAfter(w.progress(8, ""), 5))
	e.committed(withAfter(w.progress(9, ""), 5))
	w.stands(9, "", 1)
}

func afterGuardsAppends(e *env) {
	w, dead := e.working(10), e.named("dead", 1)
	second := withAfter(w.progress(0, "5"), 3)
	_, err := w.bury(dead, "second", 5, second)
	e.coded("a dead letter that follows a lost one", err, store.CodeConsumerFenced)
	e.bounds(dead, 0, 0)

	if _, err := w.bury(dead, "first", 3, w.progress(0, "3")); err != nil {
		e.t.Fatal(err)
	}
	for _, isRetry := range []bool{false, true} {
		if acks, err := w.bury(dead, "second", 5, second); err != nil || acks[0].Duplicate != isRetry {
			e.t.Fatalf("%+v, %v; want duplicate to be %t", acks, err, isRetry)
		}
	}
	w.stands(0, "3,5", 8)
}
