package storetest

import (
	"time"

	"github.com/oncelog/oncelog/store"
)

// testConsumerOwnership checks that a consumer belongs to the principal that created it, also after a restart.
// A consumer created anonymously goes to the first authenticated principal that uses it. An admin may commit
// offsets without becoming the owner.
func testConsumerOwnership(e *testEnv) {
	p := e.createTopicWithRecords(3, 10)
	alice, bob := e.asPrincipal("alice"), e.asPrincipal("bob")
	refused := func(who *testEnv, consumer string) {
		e.t.Helper()
		e.expectErrorCode("commit", who.tryCommitOffsets(offsetCommit(p, consumer, 9, 0)), store.CodeForbidden)
		_, err := who.tryLeasePartitions(newLeaseRequest(p, consumer, "m"))
		e.expectErrorCode("claim", err, store.CodeForbidden)
	}

	alice.expectLeaseStartOffsets(newLeaseRequest(p, "hers", "m"), 0, 0, 0)
	e.expectLeaseStartOffsets(newLeaseRequest(p, "old", "m"), 0, 0, 0)
	e.expectLeaseStartOffsets(newLeaseRequest(p, "older", "m"), 0, 0, 0)
	bob.expectLeaseStartOffsets(newLeaseRequest(p, "old", "m"), 0, 0, 0)
	e.clock.Add(time.Second)
	bob.mustCommitOffsets(offsetCommit(store.Partition{Topic: p.Topic, Number: 1}, "older", 4, 0))

	for range 2 {
		for consumer, owner := range map[string]string{"hers": "alice", "old": "bob", "older": "bob"} {
			e.expectOwner(p, consumer, owner)
		}

		refused(bob, "hers")
		refused(e, "hers")
		refused(alice, "old")
		refused(e, "old")
		refused(e, "older")

		if e.factory.Reopen != nil {
			e.restartEngine(true)
			alice.setEngine(e.engine)
			bob.setEngine(e.engine)
		}
	}

	e.mustCommitAsAdmin("root", offsetCommit(p, "hers", 7, 0))
	e.expectOwner(p, "hers", "alice")
	alice.mustCommitOffsets(offsetCommit(p, "hers", 8, 0))
}

// testAdminsSeekLeavesNoOwner checks that a consumer which an admin has created with a seek goes to the first principal
// that claims it, or seeks it without being an admin.
func testAdminsSeekLeavesNoOwner(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	for _, consumer := range []string{"claimed", "sought"} {
		e.mustCommitAsAdmin("root", offsetCommit(p, consumer, 2, 0))
		e.mustCommitAsAdmin("root", offsetCommit(p, consumer, 3, 0))
	}
	if e.factory.Reopen != nil {
		e.restartEngine(true)
	}
	e.expectOwner(p, "claimed", "")

	alice, bob := e.asPrincipal("alice"), e.asPrincipal("bob")
	alice.expectLeaseStartOffsets(newLeaseRequest(p, "claimed", "m"), 3, 0)
	alice.mustCommitOffsets(offsetCommit(p, "sought", 4, 0))

	for _, consumer := range []string{"claimed", "sought"} {
		e.expectOwner(p, consumer, "alice")
		e.expectErrorCode("another principal's seek", bob.tryCommitOffsets(offsetCommit(p, consumer, 9, 0)),
			store.CodeForbidden)
	}
}

// testHandledCommitOwnsOnlyANewConsumer checks that an admin who marks records as handled, as a relay does, becomes the
// owner of a consumer that it creates, and of no other.
func testHandledCommitOwnsOnlyANewConsumer(e *testEnv) {
	p := e.createTopicWithRecords(2, 10)
	e.mustCommitAsAdmin("root", offsetCommit(p, "prepared", 1, 0))
	e.asPrincipal("alice").mustCommitOffsets(offsetCommit(p, "hers", 1, 0))

	owners := map[string]string{"new": "relay", "prepared": "", "hers": "alice"}
	for consumer := range owners {
		e.mustCommitAsAdmin("relay", store.PositionCommit{Partition: p, Consumer: consumer, NextOffset: 2, Handled: true})
	}
	if e.factory.Reopen != nil {
		e.restartEngine(true)
	}

	otherPartition := store.Partition{Topic: p.Topic, Number: 1}
	for consumer, owner := range owners {
		e.expectOwner(p, consumer, owner)
		seek := offsetCommit(otherPartition, consumer, 9, 0)
		if owner == "" {
			e.asPrincipal("bob").mustCommitOffsets(seek)
			continue
		}
		e.expectErrorCode("another principal's seek", e.asPrincipal("bob").tryCommitOffsets(seek), store.CodeForbidden)
	}
}

func (e *testEnv) mustCommitAsAdmin(principal string, commit store.PositionCommit) {
	e.t.Helper()
	u := store.Unit{Principal: principal, Admin: true, Positions: []store.PositionCommit{commit}}
	if _, err := e.Commit(e.ctx, u); err != nil {
		e.t.Fatal(err)
	}
}

func (e *testEnv) expectOwner(p store.Partition, consumer, owner string) {
	e.t.Helper()
	if c, err := e.Consumer(e.ctx, p.Topic, consumer); err != nil || c.Owner != owner {
		e.t.Errorf("%s belongs to %q, %v; want %q", consumer, c.Owner, err, owner)
	}
}
