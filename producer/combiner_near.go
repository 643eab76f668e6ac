package producer

import (
	"sync/atomic"
	"time"
)

// This file makes the producer combine more if its server is near. With a distant server, what counts is the number of
// round trips and of bytes. With a near one, it is the processor time that each request costs.

const (
	// A write is quick if the server stores its batch within nearRoundTrip. The server is near for nearServerMemory
	// after a quick write that has followed another within nearWriteInterval.
	//
	// One quick write proves nothing. A server with a fast bucket is quick after a pause, but by default it writes
	// only every 100 ms. A batch that waited for its predecessor's response would miss a write, and take twice as long.
	nearRoundTrip     = 10 * time.Millisecond
	nearWriteInterval = 20 * time.Millisecond
	nearServerMemory  = time.Minute

	// nearServerLinger is how long a batch may wait for its predecessor's response from a near server.
	nearServerLinger = 100 * time.Millisecond

	// A batch in a combined request is a third larger, because it is encoded in base64. Up to these sizes, it gains
	// more from sharing a request than that costs.
	maxCombinedBatchBytes     = 4 << 10
	maxNearCombinedBatchBytes = 16 << 10
)

// A serverProximity knows whether the server is near.
type serverProximity struct {
	created time.Time

	// These are durations since created, so that a change of the wall clock has no effect.
	nearUntil      atomic.Int64
	secondWriteDue atomic.Int64 // nearWriteInterval after the acknowledgement of a first quick write
}

// noteStoredBatch takes note of an attempt that has stored a batch.
func (p *serverProximity) noteStoredBatch(began time.Time, took time.Duration) {
	if took >= nearRoundTrip {
		return
	}

	start, due := began.Sub(p.created), time.Duration(p.secondWriteDue.Load())
	end := start + took
	if end >= due {
		p.secondWriteDue.Store(int64(end + nearWriteInterval))
		return
	}

	// An attempt that began before the first acknowledgement may have been part of the same write.
	if firstAcknowledged := due - nearWriteInterval; start >= firstAcknowledged {
		p.nearUntil.Store(int64(end + nearServerMemory))
	}
}

func (p *serverProximity) isNear() bool { return int64(time.Since(p.created)) < p.nearUntil.Load() }

// lingerTime returns how long a new batch may wait for more records.
//
// A batch that does not wait for its predecessor's response needs a request of its own. That saves time if the server
// is far away. But a near server responds late only because it is busy, and those requests would keep it so.
func (c *combiner) lingerTime() time.Duration {
	cfg := &c.p.cfg
	if !cfg.sendWhenIdle || !c.isActiveWithoutProbing() || !c.proximity.isNear() {
		return cfg.linger
	}

	// A batch with a short delivery timeout needs its time for the request, and for a retry.
	return max(cfg.linger, min(nearServerLinger, cfg.deliveryTimeout/10))
}

// maxBatchBytes returns the size of the largest batch that is combined at the moment.
func (c *combiner) maxBatchBytes() int {
	isCompressed := c.p.client.zstd != nil // base64 compresses badly
	if isCompressed || !c.proximity.isNear() {
		return maxCombinedBatchBytes
	}
	return maxNearCombinedBatchBytes
}
