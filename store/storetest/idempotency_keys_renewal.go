package storetest

import (
	"strconv"
	"time"

	"github.com/oncelog/oncelog/store"
)

// renewalTestLifetime is how long the topics of these tests remember a key.
const renewalTestLifetime = 10 * time.Second

func (e *testEnv) createTopicForRenewals() store.Partition {
	if e.factory.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}
	return e.createTopic(func(c *store.Config) { c.IdempotencyMs = renewalTestLifetime.Milliseconds() })
}

func (e *testEnv) crashIfSupported() {
	if e.factory.Reopen != nil {
		e.restartEngine(true)
	}
}

// testRetryRenewsIdempotencyKey checks that a retry renews its key once half of the lifetime has passed. The renewal
// survives a crash, and changes neither the partition nor the rest of the acknowledgement.
func testRetryRenewsIdempotencyKey(e *testEnv) {
	p := e.createTopicForRenewals()
	want := e.expectStoredWithKey("k", plainAppend(p, "x"), 0)

	for range 4 {
		e.clock.Add(renewalTestLifetime/2 - time.Millisecond)
		e.expectDuplicateWithKey("k", plainAppend(p, "x"), want)

		e.clock.Add(time.Millisecond)
		want.KeyExpiresAt = want.KeyExpiresAt.Add(renewalTestLifetime / 2)
		e.expectDuplicateWithKey("k", plainAppend(p, "x"), want)

		e.crashIfSupported()
		e.expectIdempotencyKeyFound("k", p, want)
	}
	e.expectBounds(p, 0, 1)

	// Neither a refused request nor a lookup renews the key.
	e.clock.Add(renewalTestLifetime - time.Millisecond)
	e.expectKeyReuseRejected("k", p, 0, plainAppend(p, "y"))
	lookup := store.Unit{
		Principal: e.principal,
		Key:       &store.Key{Text: "k", NoRenewal: true},
		Appends:   []store.Append{plainAppend(p, "x")},
	}
	if acks, err := e.Commit(e.ctx, lookup); err != nil || !isDuplicateAckOf(acks[0], want) {
		e.t.Fatalf("lookup: %+v, %v; want a duplicate of %+v", acks, err, want)
	}

	e.clock.Add(time.Millisecond)
	e.expectIdempotencyKeyUnknown("k", p.Topic)
}

// testRetryRenewsPerRecordKeys repeats an import for several lifetimes of its keys. The key "a" is always sent beside
// a new record, and "b" only in a batch of duplicates.
func testRetryRenewsPerRecordKeys(e *testEnv) {
	p := e.createTopicForRenewals()
	e.expectOnlyNewKeysStored(p, []string{"a", "b", "dropped"}, []string{"a", "b", "dropped"}, 0)

	for run := range int64(5) {
		e.clock.Add(renewalTestLifetime - time.Second)
		fresh := strconv.FormatInt(run, 10)
		e.expectOnlyNewKeysStored(p, []string{"a", fresh, "a"}, []string{fresh}, 3+run)

		acks, err := e.Commit(e.ctx, e.newWriteWithPerRecordKeys(p, "b"))
		if err != nil || !acks[0].Duplicate {
			e.t.Fatalf("run %d: %+v, %v; want a duplicate", run, acks, err)
		}
		e.crashIfSupported()
	}

	if _, ack, err := e.Key(e.ctx, e.principal, p.Topic, "b"); err != nil || ack.BaseOffset != 1 {
		e.t.Errorf("the renewed key has %+v, %v; want offset 1", ack, err)
	}
	e.expectIdempotencyKeyUnknown("dropped", p.Topic)
}
