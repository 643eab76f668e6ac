package producer_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// Two partitions get no responses to their large batches, as if their broker were down. The records of a third
// partition must not wait for them, neither before nor after those requests time out. The clock is virtual.
func TestMissingResponsesHoldUpNoOtherPartition(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.setFaults(func(r request) fault {
			if r.Partition > 0 {
				return fault{responseDelay: time.Hour}
			}
			return fault{}
		})

		p := w.producer()
		defer closeProducer(t, p)
		defer w.setFaults(nil)

		for _, partition := range []int{1, 2} {
			p.Send(t.Context(), recTo(partition, strings.Repeat("x", 600_000)))
		}

		for offset, size := range []int{2000, 60_000, 2000, 600_000} {
			time.Sleep(17 * time.Second)
			sent := time.Now()
			wantOffset(t, p.Send(t.Context(), rec(strings.Repeat("x", size))), int64(offset), false)
			if took := time.Since(sent); took > time.Second {
				t.Errorf("record %d took %v, want at most 1s", offset, took)
			}
		}
	})
}

// On a slow link, a smaller batch would overtake the large one ahead of it, be refused, and have to be sent again.
// Prompt responses to single batches allow only a second one, because they say little about the link's capacity.
func TestLargeBatchesArePipelinedOnlyAfterPromptResponses(t *testing.T) {
	for latency, want := range map[time.Duration]int{10 * time.Second: 1, time.Second: 2} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(func(request) fault { return fault{responseDelay: latency} })
			p := w.producer()
			defer closeProducer(t, p)

			large := rec(strings.Repeat("x", 200_000))
			for offset := range int64(3) {
				wantOffset(t, p.Send(t.Context(), large), offset, false)
			}

			for range 3 {
				p.Send(t.Context(), large)
			}
			time.Sleep(latency / 2)
			if got := w.count("append") - 3; got != want {
				t.Errorf("with responses after %v, %d batches are in flight, want %d", latency, got, want)
			}
		})
	}
}

// The upload budget grows only with the bytes that are in flight, and a sender adds a batch only if the budget has
// room to spare. Together, the two rules must not hold a partition at one batch for each round trip.
func TestBacklogOfLargeBatchesFillsThePipeline(t *testing.T) {
	const batches, batchBytes, roundTrip = 30, 500_000, time.Second
	for name, randomBytes := range map[string]int{"incompressible": batchBytes, "a fifth": 100_000, "a fiftieth": 10_000} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.setFaults(func(request) fault { return fault{responseDelay: roundTrip} })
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
					t.Errorf("%d batches took %v, with responses after %v, want at most %v",
						batches, took, roundTrip, batches/3*roundTrip)
				}
			})
		})
	}
}
