package request

import (
	"context"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/fair"
)

// A webhook's credential is the signature of its body, so the server has to take the body from anybody, and cannot tell
// a stranger's from the sender's before it has all of it. Some senders never retry. So a stranger who floods some topics
// must keep out neither appends nor the webhooks of other topics. These rules see to that:
//
//   - The unverified bodies of a topic count as one caller, with a quarter of the memory or room for one body.
//   - While they arrive, at the client's pace, those of all topics share the room of [arrivals]. If that is full, the
//     topic that holds the most loses a body.
//   - Once they have arrived, the server sets the pace, and the topics take turns; see [strangers].
//   - When connections run out, those of the flooded topic are replaced first.

// unverifiedLimiter is what limits the requests whose signature is not checked yet.
type unverifiedLimiter struct {
	budget unverifiedBodyBudget
	// verifying admits large bodies to the check of their signature.
	verifying *fair.Gate
	// decompressing admits compressed bodies, one at a time: two kilobytes can unpack to the largest body that is allowed.
	decompressing *fair.Gate
}

func newUnverifiedLimiter(bodyMemory int64) *unverifiedLimiter {
	return &unverifiedLimiter{
		budget:        unverifiedBodyBudget{size: bodyMemory / 8 * 3, bodies: map[*unverifiedBody]bool{}},
		verifying:     fair.NewGate(fair.Limits{Each: permitsPerCaller / 2, All: permitsPerCaller}),
		decompressing: fair.NewGate(fair.Limits{Each: 1, All: 1}),
	}
}

// DecodeUnverified is [Exchange.Decode] for a request to a topic whose credential is the signature of its body, with a
// lower limit. The topic must exist.
func (x *Exchange) DecodeUnverified(topic string, limit int64, decode func(body []byte) error) error {
	x.body.limit = min(x.body.limit, limit)
	x.body.memory.transferToCaller(&x.pipeline.memoryUsageForCaller(access.HookPrefix + "/" + topic).bodies) // no principal has a slash there
	x.body.memory.unverified = true
	if conn, ok := x.request.Context().Value(connContextKey{}).(interface{ CarriesHook(topic string) }); ok {
		conn.CarriesHook(topic)
	}
	ctx, cancel := context.WithCancel(x.request.Context())
	defer cancel()
	budget := &x.pipeline.unverified.budget
	x.body.unverified = budget.register(topic, func() { cancel(); x.abortClientIO() })
	err := x.decodeWithPooledBuffer(ctx, decode)
	if evicted := budget.unregister(x.body.unverified); evicted && err != nil {
		return problem.Overloaded(x.pipeline.Bodies.fullMessage)
	}
	return err
}

// acquireUnverifiedBodyPermit is takeSlot for an unverified body that has arrived.
func (x *Exchange) acquireUnverifiedBodyPermit(ctx context.Context, compressed bool) (err error) {
	gate := x.pipeline.unverified.verifying
	if compressed {
		gate = x.pipeline.unverified.decompressing
	}
	x.permit, err = gate.Enter(ctx, x.body.unverified.topic, 1)
	return Gone(err)
}

// Verified makes the request count for a principal, once its signature has turned out right. Call end when it
// has been answered. Until then, it does not lose its connection to a new one.
func (x *Exchange) Verified(principal string) (end func()) {
	x.body.memory.transferToCaller(&x.pipeline.memoryUsageForCaller(principal).bodies)
	x.body.memory.unverified, x.body.unverified = false, nil
	// Over its share of connections it goes on unprotected: refusing it would lose the event.
	if conn, ok := x.request.Context().Value(connContextKey{}).(Connection); ok && conn.Begin(principal, false) {
		return conn.End
	}
	return func() {}
}
