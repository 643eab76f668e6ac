package storetest

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

const msPerSecond = 1000

func testProducerExpiry(t *testing.T, f Factory) {
	t.Run("by-hand", func(t *testing.T) { testManualProducerExpiry(newTestEnv(t, f)) })
	if f.Traits.RealTime {
		return
	}
	t.Run("by-time", func(t *testing.T) { testIdleProducerExpires(newTestEnv(t, f)) })
	t.Run("activity", func(t *testing.T) { testOnlyStoredBatchesPostponeExpiry(newTestEnv(t, f)) })
	t.Run("clock-set-back", func(t *testing.T) { testExpiryWithClockSetBack(newTestEnv(t, f)) })
	t.Run("config", func(t *testing.T) { testProducerExpiryConfigChange(newTestEnv(t, f)) })
	t.Run("eviction", func(t *testing.T) {
		testLeastRecentProducerEvicted(newTestEnv(t, f))
	})
}

func (e *testEnv) expectNoProducerState(p store.Partition, pid int64) {
	e.t.Helper()
	// Check the producer count before any other query. An engine may expire producers lazily, so another query
	// could trigger the expiry and hide a stale count.
	if i := e.partitionInfo(p); i.Producers != 0 {
		e.t.Fatalf("%d producers, want none", i.Producers)
	}
	_, err := e.PartitionProducer(e.ctx, p, pid)
	e.expectErrorCode("state of an expired producer", err, store.CodeUnknownProducerID)
}

func testManualProducerExpiry(e *testEnv) {
	p := e.createTopic()
	pid := e.newProducerID()
	e.expectStored(idempotentAppend(p, pid, 0, 0, 3), 0)

	e.expireProducer(p, pid)
	e.expectNoProducerState(p, pid)
	e.expectErrorCode("expire again", e.ExpireProducer(e.ctx, p, pid), store.CodeUnknownProducerID)

	at := e.expectProducerExpired(idempotentAppend(p, pid, 0, 3, 1), 2, 0)
	e.clock.Add(time.Hour)
	if again := e.expectProducerExpired(idempotentAppend(p, pid, 0, 0, 3), 2, 0); !sameTime(again, at) {
		e.t.Errorf("expired at %v, then at %v", at, again)
	}
	if states, err := e.Producer(e.ctx, pid); err != nil || len(states) != 0 {
		e.t.Errorf("producer: %+v, %v", states, err)
	}

	e.expectStored(idempotentAppend(p, pid, 1, 0, 1), 3)
	if s := e.producerState(p, pid); s.Epoch != 1 || s.NextSeq != 1 {
		e.t.Errorf("state %+v", s)
	}

	e.expireProducer(p, pid)
	e.expectProducerExpired(idempotentAppend(p, pid, 1, 1, 1), 0, 1)
	e.expectProducerExpired(idempotentAppend(p, pid, 0, 3, 1), 0, 1)
	e.expectStored(idempotentAppend(p, pid, 2, 0, 1), 4)
}

func testIdleProducerExpires(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.ProducerExpiryMs = 10 * msPerSecond })
	pid := e.newProducerID()
	last := e.expectStored(idempotentAppend(p, pid, 0, 0, 2), 0)

	e.clock.Add(10*time.Second - time.Millisecond)
	if s := e.producerState(p, pid); !sameTime(s.ExpiresAt, last.AppendedAt.Add(10*time.Second)) {
		e.t.Errorf("expires at %v", s.ExpiresAt)
	}
	e.expectDuplicate(idempotentAppend(p, pid, 0, 0, 2), 0)

	e.clock.Add(time.Millisecond)
	e.expectNoProducerState(p, pid)
	e.clock.Add(time.Hour)
	at := e.expectProducerExpired(idempotentAppend(p, pid, 0, 0, 2), 1, 0)
	if !sameTime(at, last.AppendedAt.Add(10*time.Second)) {
		e.t.Errorf("expired at %v, the last batch came at %v", at, last.AppendedAt)
	}
	e.expectStored(idempotentAppend(p, pid, 1, 0, 1), 2)

	// An append must detect the producer's expiry even if no query has noticed it first.
	e.clock.Add(time.Hour)
	e.expectProducerExpired(idempotentAppend(p, pid, 1, 1, 1), 0, 1)
	e.expectNoProducerState(p, pid)
}

// testOnlyStoredBatchesPostponeExpiry checks that a stored batch postpones a producer's expiry, while a
// duplicate or a rejected batch does not.
func testOnlyStoredBatchesPostponeExpiry(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.ProducerExpiryMs = 10 * msPerSecond })
	pid := e.newProducerID()
	for i := range int64(3) {
		e.expectStored(idempotentAppend(p, pid, 0, i, 1), i)
		e.clock.Add(9 * time.Second)
	}

	e.expectDuplicate(idempotentAppend(p, pid, 0, 2, 1), 2)
	e.expectRejected(idempotentAppend(p, pid, 0, 9, 1), store.CodeOutOfOrderSequence)
	e.clock.Add(time.Second)
	e.expectProducerExpired(idempotentAppend(p, pid, 0, 3, 1), 2, 0)
}

// testExpiryWithClockSetBack checks that when the clock moves backwards, append times do not decrease and
// expired producers stay expired.
func testExpiryWithClockSetBack(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.ProducerExpiryMs = 10 * msPerSecond })
	pid, other := e.newProducerID(), e.newProducerID()
	first := e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 0)

	e.clock.Add(-time.Hour)
	if next := e.expectStored(idempotentAppend(p, pid, 0, 1, 1), 1); next.AppendedAt.Before(first.AppendedAt) {
		e.t.Errorf("appended at %v, after %v", next.AppendedAt, first.AppendedAt)
	}
	e.producerState(p, pid)

	e.clock.Add(time.Hour + 11*time.Second)
	e.expectNoProducerState(p, pid)

	e.clock.Add(-time.Hour)
	e.expectNoProducerState(p, pid)
	e.expectProducerExpired(idempotentAppend(p, pid, 0, 2, 1), 1, 0)
	e.expectStored(idempotentAppend(p, other, 0, 0, 1), 2)
	e.producerState(p, other)
}

// testProducerExpiryConfigChange checks that a changed ProducerExpiryMs is measured from each producer's last
// batch, and does not revive expired producers.
func testProducerExpiryConfigChange(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.ProducerExpiryMs = 10 * msPerSecond })
	pid, other := e.newProducerID(), e.newProducerID()
	e.expectStored(idempotentAppend(p, pid, 0, 0, 1), 0)
	e.clock.Add(10 * time.Second)
	e.expectNoProducerState(p, pid)
	last := e.expectStored(idempotentAppend(p, other, 0, 0, 1), 1)

	set := func(ms int64) {
		e.t.Helper()
		_, err := e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
			t.Config.ProducerExpiryMs = ms
			return t, nil
		})
		if err != nil {
			e.t.Fatal(err)
		}
	}

	set(100 * msPerSecond)
	e.expectProducerExpired(idempotentAppend(p, pid, 0, 1, 1), 0, 0)
	e.clock.Add(50 * time.Second)
	if s := e.producerState(p, other); !sameTime(s.ExpiresAt, last.AppendedAt.Add(100*time.Second)) {
		e.t.Errorf("expires at %v", s.ExpiresAt)
	}

	set(20 * msPerSecond)
	e.expectNoProducerState(p, other)
	e.expectProducerExpired(idempotentAppend(p, other, 0, 1, 1), 0, 0)
}

// testLeastRecentProducerEvicted checks that a partition with more than MaxProducers producers evicts the one
// that has been idle longest.
func testLeastRecentProducerEvicted(e *testEnv) {
	p := e.createTopic(func(c *store.Config) { c.MaxProducers = 2 })
	a, b, c := e.newProducerID(), e.newProducerID(), e.newProducerID()

	e.expectStored(idempotentAppend(p, a, 0, 0, 1), 0)
	e.clock.Add(time.Second)
	e.expectStored(idempotentAppend(p, b, 0, 0, 1), 1)
	e.clock.Add(time.Second)
	e.expectStored(idempotentAppend(p, a, 0, 1, 1), 2)
	e.clock.Add(time.Second)
	e.expectStored(idempotentAppend(p, c, 0, 0, 1), 3)

	// Producer b still has its state, because producers are evicted by the retention pass, not by appends.
	e.expectDuplicate(idempotentAppend(p, b, 0, 0, 1), 1)

	e.applyRetention()
	e.expectProducerExpired(idempotentAppend(p, b, 0, 1, 1), 0, 0)
	e.expectStored(idempotentAppend(p, a, 0, 2, 1), 4)
	e.expectStored(idempotentAppend(p, c, 0, 1, 1), 5)
	if i := e.partitionInfo(p); i.Producers != 2 {
		e.t.Errorf("%d producers, want 2", i.Producers)
	}

	e.expectStored(idempotentAppend(p, b, 1, 0, 1), 6)
	e.applyRetention()
	e.expectProducerExpired(idempotentAppend(p, a, 0, 3, 1), 2, 0)
}
