package producer

import (
	"sync/atomic"
	"time"
)

// This file makes the producer combine more if its server is near. With a distant server, what counts is the number of
// round trips and of bytes. With a near one, it is the processor time that each request costs.

const (
	// A server is near for nearServerMemory after it has stored a batch within nearRoundTrip.
	nearRoundTrip    = 10 * time.Millisecond
	nearServerMemory = time.Minute

	// nearServerLinger is how long a batch may wait for its predecessor's response from a near server.
	nearServerLinger = 100 * time.Millisecond

	// largeRequestPause is how long combined requests stay small after one has failed. A proxy or a quota may have
	// refused it for its size, and would otherwise refuse the first request after each pause of the route.
	largeRequestPause = 5 * time.Minute
)

// combineLimits are the sizes of the largest batch that is combined, and of the largest body of a combined request.
type combineLimits struct{ batchBytes, bodyBytes int }

// A batch in a combined request is a third larger, because it is encoded in base64. Only small batches gain more from
// sharing a request than that costs.
var (
	smallCombineLimits = combineLimits{batchBytes: 4 << 10, bodyBytes: 64 << 10}
	largeCombineLimits = combineLimits{batchBytes: 16 << 10, bodyBytes: 256 << 10}
)

// A serverProximity knows whether the server is near.
type serverProximity struct {
	created   time.Time
	nearUntil atomic.Int64 // a duration since created, so that a change of the wall clock has no effect
}

// noteStoredBatch takes note of an attempt that has just stored a batch, and of how long it took.
func (p *serverProximity) noteStoredBatch(took time.Duration) {
	if took < nearRoundTrip {
		p.nearUntil.Store(int64(time.Since(p.created) + nearServerMemory))
	}
}

func (p *serverProximity) isNear() bool { return int64(time.Since(p.created)) < p.nearUntil.Load() }

// lingerTime returns how long a new batch may wait for more records.
//
// A batch that does not wait for its predecessor's response needs a request of its own. That saves time if the server
// is far away. But a near server responds late only because it is busy, and those requests would keep it so.
func (c *combiner) lingerTime() time.Duration {
	cfg := &c.p.cfg
	if !cfg.sendWhenIdle || !c.isKnownActive() || !c.proximity.isNear() {
		return cfg.linger
	}

	// A batch with a short delivery timeout needs its time for the request, and for a retry.
	return max(cfg.linger, min(nearServerLinger, cfg.deliveryTimeout/10))
}

// sizeLimits returns the limits that apply at the moment.
func (c *combiner) sizeLimits() combineLimits {
	if !c.proximity.isNear() || c.route.hasFailedWithin(largeRequestPause) {
		return smallCombineLimits
	}

	// A program may have lowered the size of its batches so that they pass a proxy.
	limits := largeCombineLimits
	limits.bodyBytes = min(limits.bodyBytes, max(c.p.cfg.batchBytes, smallCombineLimits.bodyBytes))

	if c.p.client.zstd != nil { // base64 compresses badly
		limits.batchBytes = smallCombineLimits.batchBytes
	}
	return limits
}
