package storetest

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store"
)

// testReleaseByGeneration tests [store.Claim.Release] and [store.Claim.MaxRecords], with which a worker can lease many
// partitions at once and give them back one by one.
func testReleaseByGeneration(t *testing.T, f Factory) {
	for name, test := range map[string]func(*testEnv){
		"listed":      testReleaseEndsOnlyListedLeases,
		"late":        testLateReleaseIsIgnored,
		"wakes":       testReleaseWakesWaitingClaim,
		"parallel":    testParallelReleasesShareAMemberName,
		"max-records": testClaimStopsAtMaxRecords,
		"done":        testMaxRecordsCountsUpToFirstDoneRange,
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEnv(t, f)
			e.skipUnlessSupported("consumers", "release")
			test(e)
		})
	}
}

// newReleaseRequest returns a claim that only ends the given leases of the consumer "c".
func newReleaseRequest(p store.Partition, leases ...store.Lease) store.Claim {
	c := withMaxPartitions(0, newLeaseRequest(p, "c", "releaser"))
	for _, l := range leases {
		c.Release = append(c.Release, l.Generation)
	}
	return c
}

// expectHolders checks which member holds each partition of the consumer "c".
func (e *testEnv) expectHolders(p store.Partition, want ...string) {
	e.t.Helper()
	c, err := e.Consumer(e.ctx, p.Topic, "c")
	var got []string
	for _, position := range c.Partitions {
		got = append(got, position.Holder)
	}
	if err != nil || !slices.Equal(got, want) {
		e.t.Fatalf("holders = %q, %v; want %q", got, err, want)
	}
}

func testReleaseEndsOnlyListedLeases(e *testEnv) {
	p := e.createTopicWithRecords(3, 10)
	leases := e.expectLeasedPartitions(newLeaseRequest(p, "c", "a"), 0, 1, 2)

	ofOtherConsumer := newReleaseRequest(p, leases...)
	ofOtherConsumer.Consumer = "other"
	e.expectLeasedPartitions(ofOtherConsumer)
	e.expectHolders(p, "a", "a", "a")

	e.expectLeasedPartitions(newReleaseRequest(p, leases[0], leases[2]))
	e.expectHolders(p, "", "a", "")

	if e.factory.Reopen != nil {
		e.restartEngine(true)
		e.expectHolders(p, "", "a", "")
	}
}

func testLateReleaseIsIgnored(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	old := e.expectLeasedPartitions(newLeaseRequest(p, "c", "a"), 0, 1)[1]

	// The lease ends before new ones are granted, so the same claim gets its partition.
	next := newLeaseRequest(p, "c", "b")
	next.Release = []int64{old.Generation}
	e.expectLeasedPartitions(next, 1)

	e.expectLeasedPartitions(newReleaseRequest(p, old))
	e.expectHolders(p, "a", "b")
}

func testReleaseWakesWaitingClaim(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	leases := e.expectLeasedPartitions(newLeaseRequest(p, "c", "a"), 0, 1)
	e.mustCommitOffsets(offsetCommit(p, "c", 10, leases[0].Generation))

	// This claim releases the finished partition before it starts to wait.
	waiting := newLeaseRequest(p, "c", "b")
	waiting.Release = []int64{leases[0].Generation}
	granted := e.requestLeasesInBackground(e.ctx, waiting)
	e.waitForConsumer(p, "c", func(c store.Consumer) bool { return c.Partitions[0].Holder == "" })

	e.expectLeasedPartitions(newReleaseRequest(p, leases[1]))
	if got := <-granted; len(got) != 1 || got[0].Partition != 1 {
		e.t.Errorf("the waiting claim got %+v, want partition 1", got)
	}
}

// A member's claim replaces its earlier one, which must still end the leases that it lists.
func testParallelReleasesShareAMemberName(e *testEnv) {
	p := e.createTopicWithRecords(8, 1)
	leases := e.expectLeasedPartitions(newLeaseRequest(p, "c", "a"), 0, 1, 2, 3, 4, 5, 6, 7)

	var releases sync.WaitGroup
	for _, l := range leases {
		releases.Go(func() {
			if _, err := e.tryLeasePartitions(newReleaseRequest(p, l)); err != nil {
				e.t.Errorf("release of partition %d: %v", l.Partition, err)
			}
		})
	}
	releases.Wait()
	e.expectHolders(p, make([]string, len(leases))...)
}

func testClaimStopsAtMaxRecords(e *testEnv) {
	p := e.createTopicWithRecords(3, 10)
	for maxRecords, want := range map[int][]int{0: {0, 1, 2}, 1: {0}, 10: {0}, 11: {0, 1}, 31: {0, 1, 2}} {
		c := newLeaseRequest(p, fmt.Sprint("c", maxRecords), "m")
		c.MaxRecords = maxRecords
		e.expectLeasedPartitions(c, want...)
	}
}

func testMaxRecordsCountsUpToFirstDoneRange(e *testEnv) {
	e.skipUnlessSupported("done")
	p := e.createTopicWithRecords(3, 10)
	c := newLeaseRequest(p, "c", "m")
	first := e.expectLeasedPartitions(c, 0, 1, 2)[0]

	w := consumerFixture{testEnv: e, p: p, lease: first}
	e.mustCommitOffsets(w.newOffsetCommit(1, "3"))

	c.MaxRecords = 3 // partition 0 can deliver only the offsets 1 and 2
	e.expectLeasedPartitions(c, 0, 1)
}
