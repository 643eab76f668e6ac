package storetest

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

// testOffers tests [store.PositionCommit.Offer], with which a program that has never succeeded lets another one take
// its lease.
func testOffers(t *testing.T, f Factory) {
	for name, test := range map[string]func(*testEnv){
		"takeover":  testOfferedLeaseIsTakenOver,
		"takers":    testOfferIsNotForUnprovenOrOwnProgram,
		"withdrawn": testLateOfferDoesNotReopenAWithdrawnOne,
		"once":      testOfferEndsWithItsLease,
		"first":     testOfferedPartitionIsLeasedFirst,
		"wakes":     testOfferWakesWaitingClaim,
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEnv(t, f)
			e.skipUnlessSupported("consumers")
			test(e)
		})
	}
}

// newClaimOfProgram returns a claim of the consumer "c" for one partition.
func newClaimOfProgram(p store.Partition, member string, program int64) store.Claim {
	c := withMaxPartitions(1, newLeaseRequest(p, "c", member))
	c.Program = program
	return c
}

func unproven(c store.Claim) store.Claim {
	c.Unproven = true
	return c
}

// tryOffer renews a lease of the consumer "c" at offset 0, with the given number of its offer.
func (e *testEnv) tryOffer(p store.Partition, l store.Lease, number int64) error {
	p.Number = l.Partition
	commit := store.PositionCommit{Partition: p, Consumer: "c", Generation: l.Generation, Offer: number}
	_, err := e.Commit(e.ctx, store.Unit{Principal: e.principal, Positions: []store.PositionCommit{commit}})
	return err
}

func (e *testEnv) offer(p store.Partition, l store.Lease, number int64) {
	e.t.Helper()
	if err := e.tryOffer(p, l, number); err != nil {
		e.t.Fatalf("offer %d of partition %d: %v", number, l.Partition, err)
	}
}

func testOfferedLeaseIsTakenOver(e *testEnv) {
	p := e.createTopicWithRecords(1, 10)
	lease := e.expectLeasedPartitions(newClaimOfProgram(p, "broken", 1), 0)[0]
	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2))

	e.offer(p, lease, 1)
	e.expectHolders(p, "broken")
	if e.factory.Reopen != nil {
		e.restartEngine(true)
	}

	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2), 0)
	e.expectHolders(p, "healthy")
	if err := e.tryOffer(p, lease, 2); store.CodeOf(err) != store.CodeConsumerFenced {
		e.t.Fatalf("the withdrawal after a takeover gets %v, want %s", err, store.CodeConsumerFenced)
	}
}

func testOfferIsNotForUnprovenOrOwnProgram(e *testEnv) {
	p := e.createTopicWithRecords(1, 10)
	e.offer(p, e.expectLeasedPartitions(newClaimOfProgram(p, "broken", 1), 0)[0], 1)

	e.expectLeasedPartitions(newClaimOfProgram(p, "broken.1", 1))
	e.expectLeasedPartitions(unproven(newClaimOfProgram(p, "also-broken", 2)))

	e.expectLeasedPartitions(newClaimOfProgram(p, "without-a-program", 0), 0)
}

func testLateOfferDoesNotReopenAWithdrawnOne(e *testEnv) {
	p := e.createTopicWithRecords(1, 10)
	lease := e.expectLeasedPartitions(newClaimOfProgram(p, "broken", 1), 0)[0]

	for _, number := range []int64{1, 2, 1, 0} {
		e.offer(p, lease, number)
	}
	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2))

	// A commit without a number withdraws an offer too.
	for _, number := range []int64{3, 0, 3} {
		e.offer(p, lease, number)
	}
	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2))

	e.offer(p, lease, 5)
	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2), 0)
}

func testOfferEndsWithItsLease(e *testEnv) {
	p := e.createTopicWithRecords(1, 10)
	e.offer(p, e.expectLeasedPartitions(newClaimOfProgram(p, "broken", 1), 0)[0], 5)

	lease := e.expectLeasedPartitions(newClaimOfProgram(p, "second", 2), 0)[0]
	e.expectLeasedPartitions(newClaimOfProgram(p, "third", 3))

	// The new lease numbers its offers from the start.
	e.offer(p, lease, 1)
	e.expectLeasedPartitions(newClaimOfProgram(p, "third", 3), 0)
}

func testOfferedPartitionIsLeasedFirst(e *testEnv) {
	p := e.createTopicWithRecords(3, 10)
	lease := e.expectLeasedPartitions(newClaimOfProgram(p, "broken", 1), 0)[0]
	e.offer(p, lease, 1)

	e.expectLeasedPartitions(newClaimOfProgram(p, "healthy", 2), 0)
}

// A claim that may not take the offer is waiting too, and must not keep it from one that may.
func testOfferWakesWaitingClaim(e *testEnv) {
	p := e.createTopicWithRecords(3, 10)
	leases := e.expectLeasedPartitions(newLeaseRequest(p, "c", "broken"), 0, 1, 2)

	// Each claim releases a finished partition, which shows that it has reached the engine.
	startWaiting := func(c store.Claim, finished store.Lease) <-chan []store.Lease {
		at := store.Partition{Topic: p.Topic, Number: finished.Partition}
		e.mustCommitOffsets(offsetCommit(at, "c", 10, finished.Generation))
		c.Release = []int64{finished.Generation}
		granted := e.requestLeasesInBackground(e.ctx, c)
		e.waitForConsumer(p, "c", func(c store.Consumer) bool { return c.Partitions[at.Number].Holder == "" })
		return granted
	}
	ofUnproven := startWaiting(unproven(newClaimOfProgram(p, "also-broken", 1)), leases[1])
	ofHealthy := startWaiting(newClaimOfProgram(p, "healthy", 2), leases[2])

	e.offer(p, leases[0], 1)
	if got := <-ofHealthy; len(got) != 1 || got[0].Partition != 0 {
		e.t.Errorf("the healthy program got %+v, want partition 0", got)
	}

	// A member's next claim ends its waiting one.
	e.expectLeasedPartitions(withMaxPartitions(0, newLeaseRequest(p, "c", "also-broken")))
	if got := <-ofUnproven; len(got) > 0 {
		e.t.Errorf("the unproven program got %+v", got)
	}
}
