package simulation

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/combinetest"
)

// A producer with many busy partitions lets its batches wait for a near server's responses. That server now stalls
// again and again, while the program flushes, closes its producer, and has deadlines about as long as the stalls. Each
// record must get one true outcome in time, and be stored at most once and in order.
func TestSimulationOfANearServerThatStalls(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 8, func(t *testing.T, seed uint64) {
		r := &report{}
		defer r.print(t, seed)

		synctest.Test(t, func(t *testing.T) {
			rng := newRandom(seed)
			w := newWorld(t, r, rng.fork(), func(w *world) {
				w.Partitions, w.Latency, w.ProxyLimit, w.combinedRequests = 16, time.Millisecond, false, new(atomic.Int64)
				w.DeliveryTimeout = pick(rng, 150*time.Millisecond, time.Second, never)
			})
			defer w.close()

			w.startServer()
			var err error
			w.operator, err = producer.NewClient(serverURL, producer.WithTransport(operatorTransport{w}))
			w.must(err)
			_, err = w.operator.CreateTopic(w.ctx, openapi.CreateTopicRequest{Name: inputTopic, Partitions: &w.Partitions})
			w.must(err)

			for range 3 {
				w.sendThroughStalls(rng)
				w.faults.end()
			}

			w.readLog()
			w.locked(w.checkLog)
			w.locked(w.checkProducer)
			if w.combinedRequests.Load() == 0 {
				t.Error("no producer has used POST /appends")
			}
		})
	})
}

// sendThroughStalls runs one producer from its start to its end.
func (w *world) sendThroughStalls(rng random) {
	transport := combinetest.Transport{RoundTripper: countingLink{&link{w: w, place: atProducer}}}
	p, err := producer.New(serverURL, producer.WithTransport(transport), producer.WithDeliveryTimeout(w.DeliveryTimeout))
	w.must(err)

	for step := range 30 {
		w.sendToEachPartition(p, rng)

		isWarmingUp := step < 3 // the producer finds out that the server is near
		switch event := rng.IntN(10); {
		case isWarmingUp || event == 0:
			w.flushInTime(p)
		case event <= 2:
			w.inject(fault{kind: stall, place: atDisk}, rng.upTo(300*time.Millisecond))
		case event == 3:
			w.inject(fault{kind: lostResponses, place: atProducer, percent: 30, symptom: reset}, 10*time.Millisecond)
		}
		time.Sleep(rng.upTo(30 * time.Millisecond))
	}

	w.closeDuringStall(p, rng)
}

func (w *world) sendToEachPartition(p *producer.Producer, rng random) {
	for partition := range w.Partitions {
		r, sent := w.register(&record{kind: good, partition: partition, size: pick(rng, 10, 10, 6000)}), time.Now()
		p.SendFunc(w.ctx, r.toSend(), func(ack producer.Ack, err error) {
			w.noteOutcome(r, ack, err)
			if took := time.Since(sent); took > w.DeliveryTimeout {
				w.failf("%v got its outcome after %v, want at most %v", r, took, w.DeliveryTimeout)
			}
		})
	}
}

// flushInTime expects every record to have an outcome when Flush returns.
func (w *world) flushInTime(p *producer.Producer) {
	w.stepf("the producer flushes")
	if err := p.Flush(w.ctx); err != nil && !errors.Is(err, producer.CodeDeliveryTimeout) {
		w.failf("Flush = %v, want success or a delivery timeout", err)
	}
	if n := w.pendingOutcomes(); n > 0 {
		w.failf("%d records have no outcome after Flush", n)
	}
}

// closeDuringStall closes the producer while batches wait for their predecessors, perhaps with too little time.
func (w *world) closeDuringStall(p *producer.Producer, rng random) {
	w.inject(fault{kind: stall, place: atDisk}, 80*time.Millisecond)
	for range 2 {
		w.sendToEachPartition(p, rng)
		time.Sleep(10 * time.Millisecond)
	}

	limit := pick(rng, 20*time.Millisecond, never)
	w.stepf("the producer has %v to close", limit)
	ctx, cancel := context.WithTimeout(w.ctx, limit)
	defer cancel()

	_ = p.Close(ctx) // each record's outcome is checked instead
	if n := w.pendingOutcomes(); n > 0 {
		w.failf("%d records have no outcome after Close", n)
	}
	if ctx.Err() != nil {
		w.locked(func() {
			for _, r := range w.records {
				r.abandoned = r.abandoned || errors.Is(r.err, producer.CodeClosed)
			}
		})
	}
}
