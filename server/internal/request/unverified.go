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

// strangers is what limits the requests whose signature is not checked yet.
type strangers struct {
	arrivals arrivals
	// verifying admits large bodies to the check of their signature.
	verifying *fair.Gate
	// unpacking admits compressed bodies, one at a time: two kilobytes can unpack to the largest body that is allowed.
	unpacking *fair.Gate
}

func newStrangers(bodyMemory int64) *strangers {
	return &strangers{
		arrivals:  arrivals{size: bodyMemory / 8 * 3, bodies: map[*arrival]bool{}},
		verifying: fair.NewGate(fair.Limits{Each: slotsPerCaller / 2, All: slotsPerCaller}),
		unpacking: fair.NewGate(fair.Limits{Each: 1, All: 1}),
	}
}

// DecodeUnverified is [Exchange.Decode] for a request to a topic whose credential is the signature of its body, with a
// lower limit. The topic must exist.
func (x *Exchange) DecodeUnverified(topic string, limit int64, decode func(body []byte) error) error {
	x.body.limit = min(x.body.limit, limit)
	x.body.held.moveTo(&x.pipeline.usageOf(access.HookPrefix + "/" + topic).bodies) // no principal has a slash there
	x.body.held.unverified = true
	if conn, ok := x.request.Context().Value(connectionKey{}).(interface{ CarriesHook(topic string) }); ok {
		conn.CarriesHook(topic)
	}
	ctx, cancel := context.WithCancel(x.request.Context())
	defer cancel()
	arrivals := &x.pipeline.strangers.arrivals
	x.body.arrival = arrivals.enter(topic, func() { cancel(); x.cutOff() })
	err := x.decodePooled(ctx, decode)
	if evicted := arrivals.leave(x.body.arrival); evicted && err != nil {
		return problem.Overloaded(x.pipeline.Bodies.full)
	}
	return err
}

// takeTurn is takeSlot for an unverified body that has arrived.
func (x *Exchange) takeTurn(ctx context.Context, compressed bool) (err error) {
	gate := x.pipeline.strangers.verifying
	if compressed {
		gate = x.pipeline.strangers.unpacking
	}
	x.slot, err = gate.Enter(ctx, x.body.arrival.topic, 1)
	return Gone(err)
}

// Verified makes the request count for a principal, once its signature has turned out right. Call end when it
// has been answered. Until then, it does not lose its connection to a new one.
func (x *Exchange) Verified(principal string) (end func()) {
	x.body.held.moveTo(&x.pipeline.usageOf(principal).bodies)
	x.body.held.unverified, x.body.arrival = false, nil
	// Over its share of connections it goes on unprotected: refusing it would lose the event.
	if conn, ok := x.request.Context().Value(connectionKey{}).(Connection); ok && conn.Begin(principal, false) {
		return conn.End
	}
	return func() {}
}
