package kafka

import (
	"time"

	"github.com/oncelog/oncelog/store"
)

// Kafka checks sequence numbers only for a producer that the partition's leader still knows. After the producer has
// expired, it would store a retry again. It would also store a batch that has overtaken its predecessor, which would
// then count as a duplicate and be lost. Asking the leader before each batch costs too much, because it can only list
// all of its producers. This file decides when the last response is still good enough.

const (
	// maxTrustedAge limits how long after its last stored batch a producer is assumed to be known to the leader.
	maxTrustedAge = 10 * time.Minute
	// maxTrustedAgeIfUnreadable applies instead if the brokers' expiry is unreadable, unless the batch is next in
	// sequence. It is just long enough that a busy producer needs no lookups.
	maxTrustedAgeIfUnreadable = time.Second
	// maxRequestDelay is how late a Produce request is assumed to reach the log, even after its caller has given up.
	maxRequestDelay = 2 * leaderTimeout
)

// A cachedProducerState is what a partition's leader last confirmed about one epoch of a producer. The zero value
// means that nothing is known.
type cachedProducerState struct {
	leaderEpoch  int32
	lastStoredAt time.Time // the timestamp of the last stored batch, from which Kafka counts the expiry
	nextSeq      int64
	// mayBeBehind means that a later batch has been sent with an unknown outcome, so a batch at nextSeq may be a retry.
	mayBeBehind bool
}

func newCachedProducerState(leaderEpoch int32, lastStoredAt time.Time, nextSeq int64) cachedProducerState {
	return cachedProducerState{
		leaderEpoch:  leaderEpoch,
		lastStoredAt: withMonotonicReading(lastStoredAt),
		nextSeq:      nextSeq,
	}
}

// applyAck takes note of a batch that the leader has acknowledged. A duplicate does not postpone the expiry, and its
// ack has the time of the original.
func (c *cachedProducerState) applyAck(leaderEpoch int32, ack *store.Ack) {
	if ack.NextSeq > c.nextSeq {
		*c = newCachedProducerState(leaderEpoch, ack.AppendedAt, ack.NextSeq)
	}
}

// allowsSending reports whether a batch may go to a leader without a lookup of its producer.
func (c *cachedProducerState) allowsSending(baseSeq int64, leaderEpoch int32, expiry producerExpiry) bool {
	if baseSeq == 0 {
		return true // a new producer begins there, so only a late retry needs a lookup
	}
	if leaderEpoch != c.leaderEpoch {
		return false // a leader that has restarted with an empty partition knows no producer
	}

	trustedAge := min(expiry.duration/2, maxTrustedAge)

	// The batch that is next in sequence leaves no gap, even if the leader has forgotten its producer.
	isNext := baseSeq == c.nextSeq && !c.mayBeBehind
	if expiry.isAssumed && !isNext {
		trustedAge = min(trustedAge, maxTrustedAgeIfUnreadable)
	}

	// A batch that skips sequence numbers must reach the leader before the expiry, even if its request is delayed.
	if mayLeaveGap := baseSeq > c.nextSeq; mayLeaveGap {
		trustedAge = min(trustedAge, expiry.duration-maxRequestDelay)
	}
	return ageOf(c.lastStoredAt) < trustedAge
}
