package request

import (
	"context"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/fair"
)

// This file limits the resources of inbound webhooks whose signatures are not verified yet. The signature
// covers the body, so the server must receive the whole body before it can tell the real sender from an
// attacker. Some senders never retry, so a flood on some topics must block neither appends nor the webhooks of
// other topics. These rules ensure that:
//
//   - The unverified bodies of a topic count as one caller, which may use a quarter of the body memory, or
//     enough for one body.
//   - While clients are uploading, all topics share one [webhookMemoryBudget]. When it is full, a request of
//     the topic that uses the most memory is aborted.
//   - Once bodies have arrived, decompression and verification are scheduled fairly across topics; see
//     [unverifiedLimiter].
//   - At the connection limit, the connections of the flooded topic are evicted first.

// unverifiedLimiter limits the memory and CPU used by inbound webhooks whose signatures are not verified yet.
type unverifiedLimiter struct {
	budget webhookMemoryBudget
	// verifying limits how many large bodies have their signatures checked concurrently.
	verifying *fair.Gate
	// decompressing admits one compressed body at a time, because two kilobytes can expand to the maximum body
	// size.
	decompressing *fair.Gate
}

func newUnverifiedWebhookLimiter(bodyMemory int64) *unverifiedLimiter {
	return &unverifiedLimiter{
		budget:        webhookMemoryBudget{size: bodyMemory / 8 * 3, bodies: map[*unverifiedWebhookBody]bool{}},
		verifying:     fair.NewGate(fair.Limits{Each: permitsPerCaller / 2, All: permitsPerCaller}),
		decompressing: fair.NewGate(fair.Limits{Each: 1, All: 1}),
	}
}

// DecodeUnverified reads and decompresses the body of an inbound webhook whose signature is not verified yet,
// and passes it to decode. It differs from [Exchange.Decode] in capping the body at limit bytes and in applying
// stricter, per-topic resource limits. The topic must exist.
func (x *Exchange) DecodeUnverified(topic string, limit int64, decode func(body []byte) error) error {
	x.body.limit = min(x.body.limit, limit)
	// Charge the memory to a separate counter for this topic's unverified webhooks. Topic names cannot contain
	// a slash, so the counter's name cannot collide with a real principal's.
	x.body.memory.chargeToUsageCounter(&x.pipeline.memoryUsageForCaller(access.HookPrefix + "/" + topic).bodies)
	x.body.memory.unverified = true
	if conn, ok := x.request.Context().Value(connContextKey{}).(interface{ CarriesHook(topic string) }); ok {
		conn.CarriesHook(topic)
	}

	ctx, cancel := context.WithCancel(x.request.Context())
	defer cancel()
	budget := &x.pipeline.unverified.budget
	x.body.unverified = budget.startTrackingBody(topic, func() { cancel(); x.abortClientIO() })

	err := x.decodeWithPooledBuffer(ctx, decode)
	if evicted := budget.stopTrackingBody(x.body.unverified); evicted && err != nil {
		return problem.Overloaded(x.pipeline.Bodies.fullMessage)
	}
	return err
}

// acquireWebhookDecodePermit waits for a concurrency permit to decompress or verify a fully received webhook
// body. The caller is not known yet, so permits are shared fairly between topics.
func (x *Exchange) acquireWebhookDecodePermit(ctx context.Context, compressed bool) (err error) {
	gate := x.pipeline.unverified.verifying
	if compressed {
		gate = x.pipeline.unverified.decompressing
	}
	x.permit, err = gate.Enter(ctx, x.body.unverified.topic, 1)
	return Gone(err)
}

// Verified charges a webhook's memory and connection to principal, once its signature has been verified. The
// connection is then protected from eviction until end is called, which should be after the response is sent.
func (x *Exchange) Verified(principal string) (end func()) {
	x.body.memory.chargeToUsageCounter(&x.pipeline.memoryUsageForCaller(principal).bodies)
	x.body.memory.unverified, x.body.unverified = false, nil

	// Try to protect the connection from eviction. If the principal has too many connections, continue
	// unprotected, because rejecting a webhook could lose its event.
	if conn, ok := x.request.Context().Value(connContextKey{}).(Connection); ok && conn.Begin(principal, false) {
		return conn.End
	}
	return func() {}
}
