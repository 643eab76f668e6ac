package producer_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// The upload budget grows only with the bytes that are in flight, and a sender adds a batch only if the budget has
// room to spare. Together, the two rules must not hold a partition at one batch for each round trip.
func TestBacklogOfLargeBatchesFillsThePipeline(t *testing.T) {
	const batches, batchBytes, roundTrip = 30, 500_000, time.Second
	for name, randomBytes := range map[string]int{"incompressible": batchBytes, "a fifth": 100_000, "a fiftieth": 10_000} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.decide(func(request) fate { return fate{late: roundTrip} })
				p := w.producer(producer.WithCompression())
				defer closeProducer(t, p)
				value := make([]byte, batchBytes)
				_, _ = rand.NewChaCha8([32]byte{}).Read(value[:randomBytes]) // it never fails
				wantOffset(t, p.Send(t.Context(), rec("first")), 0, false)
				began := time.Now()
				var futures []producer.Future
				for range batches {
					futures = append(futures, p.Send(t.Context(), rec(string(value))))
				}
				wantOffsets(t, futures, 1)
				if took := time.Since(began); took > batches/3*roundTrip {
					t.Errorf("%d batches took %v, with responses after %v", batches, took, roundTrip)
				}
			})
		})
	}
}
