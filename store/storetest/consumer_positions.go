package storetest

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func testConsumerPositions(t *testing.T, f Factory) {
	for name, test := range map[string]func(*testEnv){
		"commit":       testOffsetCommitRules,
		"by-hand":      testManualCommitRevokesLease,
		"with-appends": testOffsetCommitAtomicWithAppends,
		"repeat":       testRetryOfAppendWithOffsetCommit,
		"refused":      testMultipleOffsetCommitsAreAtomic,
		"concurrent":   testConcurrentCommitsStoreOutputOnce,
		"owners":       testConsumerOwnership,
		"admin-seek":   testAdminsSeekLeavesNoOwner,
		"handled":      testHandledCommitOwnsOnlyANewConsumer,
		"limit":        testConsumersPerTopicLimit,
		"greedy":       testConsumersPerPrincipalLimit,
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEnv(t, f)
			e.skipUnlessSupported("consumers", "keys", "transactions")
			test(e)
		})
	}
}

// offsetCommit builds a commit of a consumer's offset under a lease generation. Generation 0 means a manual
// commit without a lease.
func offsetCommit(p store.Partition, consumer string, next, generation int64) store.PositionCommit {
	return store.PositionCommit{Partition: p, Consumer: consumer, NextOffset: next, Generation: generation}
}

func (e *testEnv) tryCommitOffsets(commits ...store.PositionCommit) error {
	acks, err := e.Commit(e.ctx, store.Unit{Principal: e.principal, Positions: commits})
	if len(acks) > 0 {
		e.t.Errorf("%d acks without an append", len(acks))
	}
	return err
}

func (e *testEnv) mustCommitOffsets(commits ...store.PositionCommit) {
	e.t.Helper()
	if err := e.tryCommitOffsets(commits...); err != nil {
		e.t.Fatalf("commit %+v: %v", commits, err)
	}
}

// expectCommitRejected sends an offset commit, and expects an error with the given code that reports
// committedOffset as the consumer's current offset.
func (e *testEnv) expectCommitRejected(c store.PositionCommit, code store.Code, committedOffset int64) {
	e.t.Helper()
	got := e.expectErrorCode(fmt.Sprintf("commit %+v", c), e.tryCommitOffsets(c), code)
	if got.Committed != committedOffset || got.Pointer != "" {
		e.t.Fatalf("commit %+v: committed is %d, pointer %q; want %d and none",
			c, got.Committed, got.Pointer, committedOffset)
	}
}

// expectCommittedOffset checks that the consumer's committed offset in p is next, and that its lag is
// consistent with that offset. It returns the consumer's position.
func (e *testEnv) expectCommittedOffset(p store.Partition, consumer string, next int64) store.ConsumerPosition {
	e.t.Helper()
	c, err := e.Consumer(e.ctx, p.Topic, consumer)
	sameConsumer := c.Name == consumer && c.Topic == p.Topic
	if err != nil || len(c.Partitions) <= p.Number || !sameConsumer {
		e.t.Fatalf("consumer %s: %+v, %v", consumer, c, err)
	}

	at := c.Partitions[p.Number]
	b, err := e.Bounds(e.ctx, p)
	positionMatches := at.Partition == p.Number && at.NextOffset == next
	if err != nil || !positionMatches || at.Lag != b.HighWatermark-max(next, b.Earliest) {
		e.t.Fatalf("consumer %s: %+v, %v; want it at %d of %+v", consumer, at, err, next, b)
	}
	return at
}

// createTopicWithRecords creates a topic with the given number of records in each partition, and returns
// partition 0.
func (e *testEnv) createTopicWithRecords(partitions, records int) store.Partition {
	e.t.Helper()
	e.topicCount++
	p := e.createNamedTopic(fmt.Sprintf("filled-%d", e.topicCount), partitions)
	for n := range partitions {
		e.expectStored(store.Append{
			Partition: store.Partition{Topic: p.Topic, Number: n},
			Batch:     Batch("r", records),
		}, 0)
	}
	return p
}

// testOffsetCommitRules checks that a committed offset can move forward, moves back only with Rewind, and never
// passes the end of the log.
func testOffsetCommitRules(e *testEnv) {
	p := e.createTopicWithRecords(1, 10)
	l := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 0)
	if at := e.expectCommittedOffset(p, "c", 0); !at.CommittedAt.IsZero() {
		e.t.Errorf("nothing has been committed: %+v", at)
	}

	e.mustCommitOffsets(offsetCommit(p, "c", 0, l.Generation))
	if at := e.expectCommittedOffset(p, "c", 0); !at.CommittedAt.IsZero() {
		e.t.Errorf("the lease was only renewed: %+v", at)
	}

	e.mustCommitOffsets(offsetCommit(p, "c", 4, l.Generation))
	e.mustCommitOffsets(offsetCommit(p, "c", 4, l.Generation))
	at := e.expectCommittedOffset(p, "c", 4)
	if at.CommittedAt.IsZero() || at.Holder != "m" || at.Generation != l.Generation {
		e.t.Errorf("%+v", at)
	}

	e.expectCommitRejected(offsetCommit(p, "c", 3, l.Generation), store.CodeOffsetBehind, 4)
	back := offsetCommit(p, "c", 3, l.Generation)
	back.Rewind = true
	e.mustCommitOffsets(back)
	e.expectCommittedOffset(p, "c", 3)

	err := e.tryCommitOffsets(offsetCommit(p, "c", 11, l.Generation))
	got := e.expectErrorCode("beyond the end", err, store.CodeOffsetOutOfRange)
	if got.Bounds == nil || got.Bounds.HighWatermark != 10 {
		e.t.Errorf("bounds %+v", got.Bounds)
	}
	e.mustCommitOffsets(offsetCommit(p, "c", 10, l.Generation))

	e.expectCommitRejected(offsetCommit(p, "c", 10, l.Generation+1), store.CodeConsumerFenced, 10)
	e.expectCommitRejected(offsetCommit(p, "other", 1, l.Generation), store.CodeUnknownConsumer, 0)
	e.expectCommitRejected(offsetCommit(store.Partition{Topic: "none"}, "c", 0, 0), store.CodeUnknownTopic, 0)
	e.expectCommitRejected(offsetCommit(store.Partition{Topic: p.Topic, Number: 1}, "c", 0, 0),
		store.CodeUnknownPartition, 0)
}

// testManualCommitRevokesLease checks that an offset commit without a lease generation revokes the current
// lease on the partition.
func testManualCommitRevokesLease(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	e.mustTrim(store.Partition{Topic: p.Topic, Number: 1}, 3, 3)

	e.mustCommitOffsets(offsetCommit(p, "c", 5, 0)) // the first commit creates the consumer
	e.expectCommittedOffset(p, "c", 5)
	// In a partition without a commit, the new consumer starts at the earliest offset.
	e.expectCommittedOffset(store.Partition{Topic: p.Topic, Number: 1}, "c", 3)

	l := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 5, 3)
	e.expectCommitRejected(offsetCommit(p, "c", 4, 0), store.CodeOffsetBehind, 5)
	e.mustCommitOffsets(offsetCommit(p, "c", 8, 0))
	if at := e.expectCommittedOffset(p, "c", 8); at.Holder != "" || !at.ExpiresAt.IsZero() {
		e.t.Errorf("somebody still holds it: %+v", at)
	}

	e.expectCommitRejected(offsetCommit(p, "c", 9, l.Generation), store.CodeConsumerFenced, 8)
	if next := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "other"), 8); next.Generation <= l.Generation {
		e.t.Errorf("generation %d after %d", next.Generation, l.Generation)
	}
}

// testOffsetCommitAtomicWithAppends checks that a consumer's output records and its offset commit are stored
// together or not at all.
func testOffsetCommitAtomicWithAppends(e *testEnv) {
	p, out := e.createTopicWithRecords(1, 10), e.createTopic()
	l := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 0)
	pid := e.newProducerID()
	put := func(a store.Append, c store.PositionCommit) error {
		_, err := e.Commit(e.ctx, store.Unit{Appends: []store.Append{a}, Positions: []store.PositionCommit{c}})
		return err
	}

	if err := put(idempotentAppend(out, pid, 0, 0, 1), offsetCommit(p, "c", 4, l.Generation)); err != nil {
		e.t.Fatal(err)
	}
	e.expectCommittedOffset(p, "c", 4)

	for _, c := range []struct {
		commit  store.PositionCommit
		code    store.Code
		pointer string
	}{
		// An offset commit that is written atomically with an append must advance the consumer. Otherwise
		// output for the same input records could be stored twice.
		{offsetCommit(p, "c", 4, l.Generation), store.CodeOffsetBehind, "/commits/0"},
		{
			store.PositionCommit{Partition: p, Consumer: "c", NextOffset: 3, Generation: l.Generation, Rewind: true},
			store.CodeOffsetBehind,
			"/commits/0",
		},
		{offsetCommit(p, "c", 11, l.Generation), store.CodeOffsetOutOfRange, "/commits/0"},
		{offsetCommit(p, "c", 5, l.Generation+1), store.CodeConsumerFenced, "/commits/0"},
		{offsetCommit(p, "other", 5, l.Generation), store.CodeUnknownConsumer, "/commits/0"},
		{offsetCommit(store.Partition{Topic: "none"}, "c", 5, l.Generation), store.CodeUnknownTopic, "/commits/0"},
		{offsetCommit(p, "c", 5, 0), store.CodeInvalidArgument, "/commits/0/generation"},
	} {
		err := put(idempotentAppend(out, pid, 0, 1, 1), c.commit)
		if got := e.expectErrorCode(fmt.Sprintf("%+v", c.commit), err, c.code); got.Pointer != c.pointer {
			e.t.Errorf("%+v: pointer %q", c.commit, got.Pointer)
		}
	}

	err := put(idempotentAppend(out, pid, 0, 2, 1), offsetCommit(p, "c", 5, l.Generation))
	if got := e.expectErrorCode("append", err, store.CodeOutOfOrderSequence); got.Pointer != "/appends/0" {
		e.t.Errorf("pointer %q", got.Pointer)
	}

	e.expectCommittedOffset(p, "c", 4)
	e.expectBounds(out, 0, 1)
	e.expectStored(idempotentAppend(out, pid, 0, 1, 1), 1)
}

// testRetryOfAppendWithOffsetCommit checks that the retry of an atomic write neither validates nor applies its
// offset commits again. The commits count as part of the payload, so a retry with different commits is
// rejected.
func testRetryOfAppendWithOffsetCommit(e *testEnv) {
	p, out := e.createTopicWithRecords(1, 10), e.createTopic()
	l := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 0)
	pid := e.newProducerID()
	units := []store.Unit{
		{
			Appends:   []store.Append{idempotentAppend(out, pid, 0, 0, 1)},
			Positions: []store.PositionCommit{offsetCommit(p, "c", 4, l.Generation)},
		},
		{
			Key:       &store.Key{Text: "c-4"},
			Appends:   []store.Append{plainAppend(out, "x")},
			Positions: []store.PositionCommit{offsetCommit(p, "c", 8, l.Generation)},
		},
	}

	var firsts []store.Ack
	for _, u := range units {
		acks, err := e.Commit(e.ctx, u)
		if err != nil || len(acks) != 1 || acks[0].Duplicate {
			e.t.Fatalf("%+v, %v", acks, err)
		}
		firsts = append(firsts, acks[0])
	}

	e.mustCommitOffsets(store.PositionCommit{Partition: p, Consumer: "c", NextOffset: 1, Rewind: true})
	e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "other"), 1)

	check := func() {
		e.t.Helper()
		for i, u := range units {
			if acks, err := e.Commit(e.ctx, u); err != nil || len(acks) != 1 || !isDuplicateAckOf(acks[0], firsts[i]) {
				e.t.Errorf("repeat: %+v, %v; want %+v", acks, err, firsts[i])
			}

			code := []store.Code{store.CodeSequenceReused, store.CodeKeyReused}[i]
			for _, commits := range [][]store.PositionCommit{
				nil,
				{offsetCommit(p, "c", 9, l.Generation)},
				{offsetCommit(p, "d", u.Positions[0].NextOffset, l.Generation)},
			} {
				other := u
				other.Positions = commits
				_, err := e.Commit(e.ctx, other)
				e.expectErrorCode("with other commits", err, code)
			}
		}
		e.expectCommittedOffset(p, "c", 1)
		e.expectBounds(out, 0, 2)
	}

	check()
	if e.factory.Reopen != nil {
		e.restartEngine(true)
		check()
	}

	if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	if acks, err := e.Commit(e.ctx, units[0]); err != nil || !isDuplicateAckOf(acks[0], firsts[0]) {
		e.t.Errorf("repeat without the topic that was read: %+v, %v", acks, err)
	}
}

// testMultipleOffsetCommitsAreAtomic checks that the offset commits of one write are applied together or not at
// all, and that a write cannot commit twice for the same consumer and partition.
func testMultipleOffsetCommitsAreAtomic(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	q := store.Partition{Topic: p.Topic, Number: 1}
	e.mustCommitOffsets(offsetCommit(p, "c", 2, 0), offsetCommit(q, "c", 3, 0), offsetCommit(p, "d", 4, 0))

	for _, c := range []struct {
		bad  store.PositionCommit
		code store.Code
	}{
		{offsetCommit(q, "c", 11, 0), store.CodeOffsetOutOfRange},
		{offsetCommit(q, "c", 1, 0), store.CodeOffsetBehind},
		{offsetCommit(p, "c", 6, 0), store.CodeInvalidArgument}, // a second commit for the same consumer and partition
		{offsetCommit(q, "no name", 1, 0), store.CodeInvalidArgument},
	} {
		err := e.tryCommitOffsets(offsetCommit(p, "c", 5, 0), c.bad)
		if got := e.expectErrorCode(fmt.Sprintf("%+v", c.bad), err, c.code); got.Pointer != "/commits/1" {
			e.t.Errorf("%+v: pointer %q", c.bad, got.Pointer)
		}
	}

	e.expectCommittedOffset(p, "c", 2)
	e.expectCommittedOffset(q, "c", 3)
	e.expectCommittedOffset(p, "d", 4)
	all, err := e.Consumers(e.ctx, p.Topic)
	if err != nil || !slices.Equal(all, []string{"c", "d"}) {
		e.t.Errorf("%+v, %v", all, err)
	}
}

// testConcurrentCommitsStoreOutputOnce checks that when several workers commit output for the same input
// records concurrently, exactly one succeeds.
func testConcurrentCommitsStoreOutputOnce(e *testEnv) {
	p, out := e.createTopicWithRecords(1, 10), e.createTopic()
	l := e.expectLeaseStartOffsets(newLeaseRequest(p, "c", "m"), 0)
	for round := range int64(10) {
		var wg sync.WaitGroup
		var stored atomic.Int32
		for i := range 20 {
			u := store.Unit{
				Key:       &store.Key{Text: fmt.Sprintf("%d-%d", round, i)},
				Appends:   []store.Append{plainAppend(out, "result")},
				Positions: []store.PositionCommit{offsetCommit(p, "c", round+1, l.Generation)},
			}
			wg.Go(func() {
				_, err := e.Commit(e.ctx, u)
				if err == nil {
					stored.Add(1)
				} else if store.CodeOf(err) != store.CodeOffsetBehind {
					e.t.Errorf("commit: %v", err)
				}
			})
		}
		wg.Wait()

		if stored.Load() != 1 {
			e.t.Fatalf("%d results of the same records were stored", stored.Load())
		}
	}

	if headers, err := e.Headers(e.ctx, out, 0, 100); err != nil || len(headers) != 10 {
		e.t.Errorf("%d results are stored, %v", len(headers), err)
	}
}

// testConsumersPerTopicLimit checks that a topic at its consumer limit rejects new consumers until one is
// deleted.
func testConsumersPerTopicLimit(e *testEnv) {
	p := e.createTopic()
	var all []store.PositionCommit
	for i := range store.MaxPositions {
		all = append(all, offsetCommit(p, fmt.Sprintf("c%d", i), 0, 0))
	}

	err := e.tryCommitOffsets(append(all, offsetCommit(p, "more", 0, 0))...)
	e.expectErrorCode("too many", err, store.CodeInvalidArgument)
	e.mustCommitOffsets(all...)
	e.expectErrorCode("one too many", e.tryCommitOffsets(offsetCommit(p, "more", 0, 0)), store.CodeInvalidArgument)
	_, err = e.tryLeasePartitions(newLeaseRequest(p, "more", "m"))
	e.expectErrorCode("one too many", err, store.CodeInvalidArgument)

	if err := e.DeleteConsumer(e.ctx, p.Topic, "c7", ""); err != nil {
		e.t.Fatal(err)
	}
	e.mustCommitOffsets(offsetCommit(p, "c8", 0, 0))
	err = e.tryCommitOffsets(offsetCommit(p, "more", 0, 0), offsetCommit(p, "still more", 0, 0))
	e.expectErrorCode("one too many", err, store.CodeInvalidArgument)
	e.mustCommitOffsets(offsetCommit(p, "more", 0, 0))
}

// testConsumersPerPrincipalLimit checks that one principal can create only seven eighths of a topic's maximum
// number of consumers, even with concurrent requests. The rest is reserved for other principals.
func testConsumersPerPrincipalLimit(e *testEnv) {
	p := e.createTopic()
	mallory, alice := e.asPrincipal("mallory"), e.asPrincipal("alice")

	var all sync.WaitGroup
	var created atomic.Int32
	for i := range 4 {
		all.Go(func() {
			for j := range store.MaxConsumers / 2 {
				if mallory.tryCommitOffsets(offsetCommit(p, fmt.Sprintf("c%d-%d", i, j), 0, 0)) == nil {
					created.Add(1)
				}
			}
		})
	}
	all.Wait()

	if n := created.Load(); n != store.MaxConsumers/8*7 {
		e.t.Errorf("one principal has created %d consumers", n)
	}

	_, err := mallory.tryLeasePartitions(newLeaseRequest(p, "more", "m"))
	e.expectErrorCode("one more", err, store.CodeInvalidArgument)
	if _, err := alice.tryLeasePartitions(newLeaseRequest(p, "hers", "m")); err != nil {
		e.t.Errorf("somebody else: %v", err)
	}
	alice.mustCommitOffsets(offsetCommit(p, "also-hers", 0, 0))
}
