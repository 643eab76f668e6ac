package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// testLeaseExclusionAndConditionalCommits tests the two features of the capability "positions". [store.Claim.Keep]
// stops a claim from taking over the listed leases, and [store.PositionCommit.After] makes a commit conditional
// on an offset having been completed.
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

// newLeaseRequestExcluding returns a claim for the consumer "c" that must not take over the lease with the given
// generation.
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

	// Listing a lease in Claim.Keep does not renew it, so another worker can still take it over after it
	// expires.
	e.clock.Add(time.Minute)
	e.expectLeasedPartitions(newLeaseRequestExcluding(p, "b", kept.Generation), 1)
	e.expectLeasedPartitions(newLeaseRequest(p, "c", "other"), 0)
	e.expectCommitRejected(offsetCommit(p, "c", 4, kept.Generation), store.CodeConsumerFenced, 3)
}

// testExcludingEndedLeaseHasNoEffect checks that listing a lease in Claim.Keep does not block its partition once
// the lease has been ended by a seek, a release, or a new claim of its own member.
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
	// The prerequisite offset must have been completed by an earlier commit. It is not enough that this commit
	// would complete it.
	for _, unfinished := range []int64{2, 3, 6, 8, 1000} {
		e.expectCommitRejected(withPrerequisiteOffset(w.newOffsetCommit(7, "8"), unfinished), store.CodeConsumerFenced, 2)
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
	w, dead := e.newConsumerFixture(10), e.createNamedTopic("dead", 1)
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
