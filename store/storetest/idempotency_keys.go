package storetest

import (
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testIdempotencyKeys(t *testing.T, f Factory) {
	for name, test := range map[string]func(*testEnv){
		"repeat":      testIdempotencyKeyDetectsRetry,
		"scope":       testKeyScopedToPrincipalAndTopic,
		"refusal":     testRejectedAppendDoesNotConsumeKey,
		"any-payload": testIdempotencyKeyCanIgnorePayload,
		"units":       testIdempotencyKeyOfTransaction,
		"concurrent":  testConcurrentAppendsWithSameKey,
		"expiry":      testIdempotencyKeyExpiry,
		"renewal":     testRetryRenewsIdempotencyKey,
		"at-least":    testIdempotencyKeyMinimumLifetime,
		"restart":     testIdempotencyKeysSurviveRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := newTestEnv(t, f)
			e.skipUnlessSupported("keys", "key-lookup", "transactions", "conditions")
			test(e)
		})
	}
}

// appendWithIdempotencyKey commits appends with an idempotency key.
func (e *testEnv) appendWithIdempotencyKey(key string, appends ...store.Append) ([]store.Ack, error) {
	return e.Commit(e.ctx, store.Unit{Principal: e.principal, Key: &store.Key{Text: key}, Appends: appends})
}

// expectStoredWithKey sends an append with an idempotency key, and expects it to be stored as a new batch that
// starts at offset.
func (e *testEnv) expectStoredWithKey(idempotencyKey string, a store.Append, offset int64) store.Ack {
	e.t.Helper()
	acks, err := e.appendWithIdempotencyKey(idempotencyKey, a)
	stored := err == nil && len(acks) == 1 && !acks[0].Duplicate
	if !stored || acks[0].BaseOffset != offset || acks[0].NextSeq != -1 {
		e.t.Fatalf("key %s: %+v, %v; want it stored at %d", idempotencyKey, acks, err, offset)
	}
	return acks[0]
}

// expectDuplicateWithKey retries an append with an idempotency key, and expects the original acknowledgement
// (first), marked as a duplicate.
func (e *testEnv) expectDuplicateWithKey(idempotencyKey string, a store.Append, first store.Ack) {
	e.t.Helper()
	acks, err := e.appendWithIdempotencyKey(idempotencyKey, a)
	if err != nil || len(acks) != 1 || !isDuplicateAckOf(acks[0], first) {
		e.t.Fatalf("key %s again: %+v, %v; want a duplicate of %+v", idempotencyKey, acks, err, first)
	}
}

// isDuplicateAckOf reports whether retry is marked as a duplicate, and has the same offsets, next sequence and
// times as first.
func isDuplicateAckOf(retry, first store.Ack) bool {
	sameOffsets := retry.BaseOffset == first.BaseOffset && retry.LastOffset == first.LastOffset
	sameTimes := sameTime(retry.AppendedAt, first.AppendedAt) && sameTime(retry.KeyExpiresAt, first.KeyExpiresAt)
	return retry.Duplicate && sameOffsets && retry.NextSeq == first.NextSeq && sameTimes
}

// expectKeyReuseRejected sends appends with an idempotency key that was used for a different payload. It
// expects CodeKeyReused, with p and offset as the location of the original batch.
func (e *testEnv) expectKeyReuseRejected(key string, p store.Partition, offset int64, appends ...store.Append) {
	e.t.Helper()
	_, err := e.appendWithIdempotencyKey(key, appends...)
	got := e.expectErrorCode("key "+key, err, store.CodeKeyReused)
	if got.Original == nil || *got.Original != (store.Position{Partition: p, Offset: offset}) {
		e.t.Fatalf("key %s: the original is at %+v, want %v at %d", key, got.Original, p, offset)
	}
}

// expectIdempotencyKeyFound looks up an idempotency key, and expects the partition and acknowledgement of the original
// append.
func (e *testEnv) expectIdempotencyKeyFound(key string, p store.Partition, first store.Ack) {
	e.t.Helper()
	at, ack, err := e.Key(e.ctx, e.principal, p.Topic, key)
	if err != nil || at != p || !isDuplicateAckOf(ack, first) {
		e.t.Fatalf("key %s: %v, %+v, %v; want %v, %+v", key, at, ack, err, p, first)
	}
}

func (e *testEnv) expectIdempotencyKeyUnknown(key, topic string) {
	e.t.Helper()
	_, _, err := e.Key(e.ctx, e.principal, topic, key)
	e.expectErrorCode("look at key "+key, err, store.CodeUnknownKey)
}

func (e *testEnv) setPartitionCount(topic string, partitions int) {
	e.t.Helper()
	if err := e.tryGrow(topic, partitions); err != nil {
		e.t.Fatal(err)
	}
}

// testIdempotencyKeyDetectsRetry checks that a retry is detected even if it is sent to another partition, or if
// the original records have been trimmed.
func testIdempotencyKeyDetectsRetry(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.RequireIdempotence = true })
	e.expectIdempotencyKeyUnknown("a", p.Topic)
	first := e.expectStoredWithKey("a", plainAppend(p, "x", "y"), 0)
	if want := first.AppendedAt.Add(7 * 24 * time.Hour); !sameTime(first.KeyExpiresAt, want) {
		e.t.Errorf("expires at %v, want %v", first.KeyExpiresAt, want)
	}

	second := e.expectStoredWithKey("b", plainAppend(p, "x", "y"), 2)
	e.setPartitionCount(p.Topic, 2)
	q := store.Partition{Topic: p.Topic, Number: 1}
	e.mustTrim(p, 4, 4)

	for range 2 {
		e.expectDuplicateWithKey("a", plainAppend(p, "x", "y"), first)
		e.expectDuplicateWithKey("a", plainAppend(q, "x", "y"), first)
		e.expectDuplicateWithKey("b", plainAppend(q, "x", "y"), second)
		e.expectKeyReuseRejected("a", p, 0, plainAppend(p, "x"))
		e.expectKeyReuseRejected("b", p, 2, plainAppend(q, "x", "z"))
		e.expectIdempotencyKeyFound("a", p, first)
		e.expectIdempotencyKeyFound("b", p, second)
	}
	e.expectBounds(p, 4, 4)
	e.expectBounds(q, 0, 0)

	acks, err := e.appendWithIdempotencyKey("a", plainAppend(q, "x", "y"))
	if err != nil || acks[0].Partition == nil || *acks[0].Partition != p.Number {
		e.t.Errorf("a repeat that names another partition: %+v, %v; want partition %d", acks, err, p.Number)
	}

	third := e.expectStoredWithKey("c", plainAppend(q, "x"), 0)
	e.expectDuplicateWithKey("c", plainAppend(p, "x"), third)
	e.expectIdempotencyKeyFound("c", q, third)
}

// testKeyScopedToPrincipalAndTopic checks that each principal has its own idempotency keys in each topic, and
// that deleting a topic deletes its keys.
func testKeyScopedToPrincipalAndTopic(e *testEnv) {
	p, q := e.createNamedTopic("one", 1), e.createNamedTopic("other", 1)
	first := e.expectStoredWithKey("k", plainAppend(p, "x"), 0)
	e.expectStoredWithKey("k", plainAppend(q, "y"), 0)

	alice := e.asPrincipal("alice")
	alice.expectIdempotencyKeyUnknown("k", "one")
	hers := alice.expectStoredWithKey("k", plainAppend(p, "y"), 1)
	alice.expectIdempotencyKeyFound("k", p, hers)
	e.expectIdempotencyKeyFound("k", p, first)

	if err := e.DeleteTopic(e.ctx, "one"); err != nil {
		e.t.Fatal(err)
	}
	_, _, err := e.Key(e.ctx, "", "one", "k")
	e.expectErrorCode("key of a deleted topic", err, store.CodeUnknownTopic)

	e.createNamedTopic("one", 1)
	e.expectIdempotencyKeyUnknown("k", "one")
	e.expectStoredWithKey("k", plainAppend(p, "z"), 0)
}

// testRejectedAppendDoesNotConsumeKey checks that the idempotency key of a rejected append can be used again.
func testRejectedAppendDoesNotConsumeKey(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.MaxBatchBytes = 10 })
	_, err := e.appendWithIdempotencyKey("k", withExpectedOffset(1, plainAppend(p, "x")))
	e.expectErrorCode("condition", err, store.CodeOffsetMismatch)
	_, err = e.appendWithIdempotencyKey("k", plainAppend(p, "longer than that"))
	e.expectErrorCode("size", err, store.CodeTooLarge)
	e.expectIdempotencyKeyUnknown("k", p.Topic)

	first := e.expectStoredWithKey("k", withExpectedOffset(0, plainAppend(p, "y")), 0)
	// The retry is acknowledged as a duplicate, although its expected offset no longer matches the end of the
	// log.
	e.expectDuplicateWithKey("k", withExpectedOffset(0, plainAppend(p, "y")), first)
	e.expectBounds(p, 0, 1)
}

// testIdempotencyKeyCanIgnorePayload checks that with [store.Key.AnyPayload], a retry is a duplicate even if the
// sender has changed the payload between attempts.
func testIdempotencyKeyCanIgnorePayload(e *testEnv) {
	p := e.createTopic()
	u := store.Unit{Key: &store.Key{Text: "k", AnyPayload: true}, Appends: []store.Append{plainAppend(p, "try 1")}}
	first, err := e.Commit(e.ctx, u)
	if err != nil || first[0].Duplicate {
		e.t.Fatalf("%+v, %v", first, err)
	}

	u.Appends = []store.Append{plainAppend(p, "try 2")}
	if again, err := e.Commit(e.ctx, u); err != nil || !isDuplicateAckOf(again[0], first[0]) {
		e.t.Errorf("%+v, %v; want a duplicate of %+v", again, err, first)
	}
	e.expectKeyReuseRejected("k", p, 0, plainAppend(p, "try 3"))
	e.expectValues(p, 0, "try 1")
}

// testIdempotencyKeyOfTransaction checks that the idempotency key of an atomic write is recorded in every topic
// that the write appends to.
func testIdempotencyKeyOfTransaction(e *testEnv) {
	p, q := e.createNamedTopic("two", 2), e.createNamedTopic("other", 1)
	p1 := store.Partition{Topic: "two", Number: 1}
	e.expectStored(plainAppend(p, "before"), 0)

	appends := []store.Append{plainAppend(q, "a"), plainAppend(p, "b"), plainAppend(p1, "c")}
	first, err := e.appendWithIdempotencyKey("k", appends...)
	if err != nil || len(first) != 3 {
		e.t.Fatalf("%+v, %v", first, err)
	}

	again, err := e.appendWithIdempotencyKey("k", appends...)
	if err != nil || len(again) != 3 {
		e.t.Fatalf("again: %+v, %v", again, err)
	}
	for i := range again {
		if !isDuplicateAckOf(again[i], first[i]) {
			e.t.Errorf("append %d: %+v, want a duplicate of %+v", i, again[i], first[i])
		}
	}

	e.expectIdempotencyKeyFound("k", p, first[1])
	e.expectIdempotencyKeyFound("k", q, first[0])
	e.expectKeyReuseRejected("k", q, 0, plainAppend(q, "a"))
	e.expectKeyReuseRejected("k", p, 1, plainAppend(p, "b"))
	e.expectKeyReuseRejected("k", p, 1, plainAppend(p, "b"), plainAppend(p1, "c"))
	e.expectKeyReuseRejected("k", q, 0, plainAppend(q, "a"), plainAppend(p, "b"))
	e.expectKeyReuseRejected("k", p, 1,
		plainAppend(e.createNamedTopic("third", 1), "a"), plainAppend(p, "b"), plainAppend(p1, "c"))

	// The atomic write went to two topics. After one is recreated, only the other still knows the idempotency
	// key. A retry is then a duplicate in one topic and new in the other, so it must be rejected.
	if err := e.DeleteTopic(e.ctx, "other"); err != nil {
		e.t.Fatal(err)
	}
	e.createNamedTopic("other", 1)
	e.expectKeyReuseRejected("k", p, 1, appends...)
	e.expectBounds(q, 0, 0)
	e.expectValues(p, 0, "before", "b")
	e.expectValues(p1, 0, "c")
}

// testConcurrentAppendsWithSameKey checks that concurrent appends with the same idempotency key store one
// record, and that all callers receive its offset.
func testConcurrentAppendsWithSameKey(e *testEnv) {
	p := e.createNamedTopic("three", 3)
	const clients = 30
	acks := make([]store.Ack, clients)

	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			got, err := e.appendWithIdempotencyKey("k",
				plainAppend(store.Partition{Topic: p.Topic, Number: i % 3}, "x"))
			if err != nil || len(got) != 1 {
				e.t.Errorf("%+v, %v", got, err)
				return
			}
			acks[i] = got[0]
		})
	}
	wg.Wait()

	fresh := 0
	for _, a := range acks {
		if !a.Duplicate {
			fresh++
		}
		if a.BaseOffset != 0 || !sameTime(a.AppendedAt, acks[0].AppendedAt) {
			e.t.Errorf("%+v, another was told %+v", a, acks[0])
		}
	}

	records := int64(0)
	for n := range 3 {
		records += e.partitionInfo(store.Partition{Topic: p.Topic, Number: n}).HighWatermark
	}
	if fresh != 1 || records != 1 {
		e.t.Errorf("%d were told that theirs was new, and there are %d records", fresh, records)
	}
}

// testIdempotencyKeyExpiry checks that a key expires IdempotencyMs after its append was stored. Lowering that
// setting later does not move the expiry time, even with a retry.
func testIdempotencyKeyExpiry(e *testEnv) {
	if e.factory.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}

	p := e.createTopic(func(c *store.Config) { c.IdempotencyMs = 10 * msPerSecond })
	first := e.expectStoredWithKey("k", plainAppend(p, "x"), 0)
	if !sameTime(first.KeyExpiresAt, first.AppendedAt.Add(10*time.Second)) {
		e.t.Errorf("%+v", first)
	}

	e.clock.Add(5 * time.Second)
	_, err := e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
		t.Config.IdempotencyMs = msPerSecond
		return t, nil
	})
	if err != nil {
		e.t.Fatal(err)
	}

	e.expectDuplicateWithKey("k", plainAppend(p, "x"), first)
	e.clock.Add(5*time.Second - time.Millisecond)
	e.expectIdempotencyKeyFound("k", p, first)

	e.clock.Add(time.Millisecond)
	e.expectIdempotencyKeyUnknown("k", p.Topic)
	second := e.expectStoredWithKey("k", plainAppend(p, "y"), 1)

	e.clock.Add(999 * time.Millisecond)
	e.expectIdempotencyKeyFound("k", p, second)
	e.clock.Add(time.Millisecond)
	e.expectStoredWithKey("k", plainAppend(p, "x"), 2)
}

// testIdempotencyKeysSurviveRestart checks that a growing set of idempotency keys survives retention passes,
// crashes and clean restarts.
func testIdempotencyKeysSurviveRestart(e *testEnv) {
	if e.factory.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}

	p := e.createTopic()
	firsts := map[string]store.Ack{}
	for round := range 6 {
		for i := range 5 {
			key := string(rune('a'+round)) + string(rune('a'+i))
			firsts[key] = e.expectStoredWithKey(key, plainAppend(p, key), int64(5*round+i))
		}

		if e.factory.Sweep != nil {
			e.applyRetention()
		}
		e.restartEngine(round%2 == 0)

		for key, first := range firsts {
			e.expectDuplicateWithKey(key, plainAppend(p, key), first)
			e.expectIdempotencyKeyFound(key, p, first)
		}
		e.expectKeyReuseRejected("aa", p, 0, plainAppend(p, "ab"))
	}
	e.expectBounds(p, 0, 30)
}

// testIdempotencyKeyMinimumLifetime checks that [store.Key.AtLeast] can extend a key's lifetime beyond the
// topic's IdempotencyMs, but cannot shorten it.
func testIdempotencyKeyMinimumLifetime(e *testEnv) {
	if e.factory.Traits.RealTime {
		e.t.Skip("the engine does not take the suite's clock")
	}

	p := e.createTopic(func(c *store.Config) { c.IdempotencyMs = 10 * msPerSecond })
	commit := func(key string, atLeast, want time.Duration) store.Ack {
		acks, err := e.Commit(e.ctx, store.Unit{
			Key:     &store.Key{Text: key, AtLeast: atLeast},
			Appends: []store.Append{plainAppend(p, "x")},
		})
		if err != nil || acks[0].KeyExpiresAt.Sub(acks[0].AppendedAt) != want {
			e.t.Fatalf("key %s: %+v, %v; want it to last %v", key, acks, err, want)
		}
		return acks[0]
	}

	commit("short", time.Second, 10*time.Second)
	long := commit("long", time.Minute, time.Minute)

	e.clock.Add(59 * time.Second)
	e.expectIdempotencyKeyUnknown("short", p.Topic)
	e.expectIdempotencyKeyFound("long", p, long)
	e.clock.Add(time.Second)
	e.expectIdempotencyKeyUnknown("long", p.Topic)
}
