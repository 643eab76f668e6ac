package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// testLeaseExclusionAndConditionalCommits tests two optional consumer features. A request for partition leases
// can list existing leases that it must not take over, even if they have expired ([store.Claim.Keep]). An
// offset commit can require that a given record has already been completed ([store.PositionCommit.After]).
func testLeaseExclusionAndConditionalCommits(t *testing.T, f Factory) {
	for name, test := range map[string]func(*testEnv){
		"keep-expired":       testExcludedLeaseIsNotTakenOver,
		"keep-ended":         testExcludingEndedLeaseHasNoEffect,
		"after":              testCommitRequiresPrerequisiteOffset,
		"after-with-appends": testFailedCommitPreconditionRejectsAppends,
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEnv(t, f)
			e.skipUnlessSupported("consumers", "keys", "transactions", "done", "positions")
			test(e)
		})
	}
}

// newLeaseRequestExcluding returns a request for partition leases for the consumer "c". The request leaves the
// existing lease with the given generation alone, even if that lease has expired.
func newLeaseRequestExcluding(p store.Partition, member string, excludedGeneration int64) store.Claim {
	c := newLeaseRequest(p, "c", member)
	c.Keep = []int64{excludedGeneration}
	return c
}

func testExcludedLeaseIsNotTakenOver(e *testEnv) {
	if e.factory.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}

	p := e.createTopicWithRecords(2, 10)
	kept := e.expectLeasedPartitions(newLeaseRequest(p, "c", "a"), 0, 1)[0]
	e.clock.Add(time.Minute)
	e.expectLeasedPartitions(newLeaseRequestExcluding(p, "b", kept.Generation), 1)
	e.mustCommitOffsets(offsetCommit(p, "c", 3, kept.Generation))

	// Member b leaves the expired lease on partition 0 alone, but that does not renew the lease. Another member
	// can still take the partition.
	e.clock.Add(time.Minute)
	e.expectLeasedPartitions(newLeaseRequestExcluding(p, "b", kept.Generation), 1)
	e.expectLeasedPartitions(newLeaseRequest(p, "c", "other"), 0)
	e.expectCommitRejected(offsetCommit(p, "c", 4, kept.Generation), store.CodeConsumerFenced, 3)
}

// testExcludingEndedLeaseHasNoEffect checks that [store.Claim.Keep], which protects a partition lease from being
// taken over, is ignored once that lease has ended. The test ends a lease in three ways (a seek, a release, and
// a new request from its holder), and expects the partition to be leased again each time.
func testExcludingEndedLeaseHasNoEffect(e *testEnv) {
	w := e.newConsumerFixture(10)
	w.seek(2)
	lease := e.expectLeaseStartOffsets(newLeaseRequestExcluding(w.p, "a", w.lease.Generation), 2)
	e.expectLeasedPartitions(withMaxPartitions(0, newLeaseRequest(w.p, "c", "a")))
	lease = e.expectLeaseStartOffsets(newLeaseRequestExcluding(w.p, "b", lease.Generation), 2)
	e.expectLeaseStartOffsets(newLeaseRequestExcluding(w.p, "b", lease.Generation), 2)
}

func withPrerequisiteOffset(c store.PositionCommit, offset int64) store.PositionCommit {
	c.After = &offset
	return c
}

func testCommitRequiresPrerequisiteOffset(e *testEnv) {
	w := e.newConsumerFixture(10)
	e.expectCommitRejected(withPrerequisiteOffset(w.newOffsetCommit(1, ""), 0), store.CodeConsumerFenced, 0)
	e.mustCommitOffsets(w.newOffsetCommit(2, "4-5"))

	// Each of these commits requires an offset that the consumer has not finished yet, so each is rejected. That
	// holds even if the commit itself would mark the offset as finished.
	for _, unfinished := range []int64{2, 3, 6, 8, 1000} {
		commit := withPrerequisiteOffset(w.newOffsetCommit(7, "8"), unfinished)
		e.expectCommitRejected(commit, store.CodeConsumerFenced, 2)
	}
	w.expectProgress(2, "4-5", 6)

	for _, finished := range []int64{0, 1, 4, 5} {
		e.mustCommitOffsets(withPrerequisiteOffset(w.newOffsetCommit(2, ""), finished))
	}

	e.mustTrim(w.p, 7, 7)
	e.mustCommitOffsets(withPrerequisiteOffset(w.newOffsetCommit(8, ""), 5))
	e.mustCommitOffsets(withPrerequisiteOffset(w.newOffsetCommit(9, ""), 5))
	w.expectProgress(9, "", 1)
}

func testFailedCommitPreconditionRejectsAppends(e *testEnv) {
	w := e.newConsumerFixture(10)
	dead := e.createNamedTopic("dead", 1)
	second := withPrerequisiteOffset(w.newOffsetCommit(0, "5"), 3)
	_, err := w.commitDeadLetter(dead, "second", 5, second)
	e.expectErrorCode("a dead letter that follows a lost one", err, store.CodeConsumerFenced)
	e.expectBounds(dead, 0, 0)

	if _, err := w.commitDeadLetter(dead, "first", 3, w.newOffsetCommit(0, "3")); err != nil {
		e.t.Fatal(err)
	}
	for _, isRetry := range []bool{false, true} {
		if acks, err := w.commitDeadLetter(dead, "second", 5, second); err != nil || acks[0].Duplicate != isRetry {
			e.t.Fatalf("%+v, %v; want duplicate to be %t", acks, err, isRetry)
		}
	}
	w.expectProgress(0, "3,5", 8)
}
