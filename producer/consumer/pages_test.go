package consumer_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

func TestKeptRecordDoesNotKeepItsNeighbours(t *testing.T) {
	for _, concurrency := range []int{1, 4} {
		withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
			v.send(0, keys(600, 1)...) // with Concurrency, the last ones come from a read, and not from the claim
			v.close()
			var kept []producer.Stored
			var others []weak.Pointer[openapi.StoredRecord]
			v.must(<-v.start(consumer.Consumer{Concurrency: concurrency}, func(_ context.Context, r producer.Stored) error {
				if r.Offset%50 == 0 {
					kept = append(kept, r)
				} else {
					others = append(others, weak.Make(r.JSON))
				}
				return nil
			}).ended)

			v.calls = nil
			synctest.Wait() // a goroutine that has reported its result may not have returned yet
			runtime.GC()
			for i, other := range others {
				if other.Value() != nil {
					t.Fatalf("concurrency %d: record %d of those that were not kept is still in memory", concurrency, i)
				}
			}
			runtime.KeepAlive(kept)
		})
	}
}
