package producer_test

import (
	"context"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// A writeFunc stores one record, and waits for the result.
type writeFunc func(context.Context, *producer.Producer, producer.Record) error

var (
	writesWithAKey = map[string]writeFunc{"Append": writeByAppend, "Transact": writeByTransact}
	allWrites      = map[string]writeFunc{"Send": writeBySend, "Append": writeByAppend, "Transact": writeByTransact}
)

func writeBySend(ctx context.Context, p *producer.Producer, r producer.Record) error {
	_, err := p.Send(ctx, r).Wait(ctx)
	return err
}

// writeByAppend uses the value as the idempotency key.
func writeByAppend(ctx context.Context, p *producer.Producer, r producer.Record) error {
	_, err := p.Append(ctx, r, string(r.Value))
	return err
}

func writeByTransact(ctx context.Context, p *producer.Producer, r producer.Record) error {
	return p.Transact(ctx, func(tx *producer.Tx) error { return tx.Send(r) })
}

// forEachWrite runs a subtest for each way of writing, each in a new world.
func forEachWrite(t *testing.T, writes map[string]writeFunc, f func(*testing.T, *world, writeFunc)) {
	t.Helper()
	for name, write := range writes {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) { f(t, w, write) })
		})
	}
}
