package simulation

import (
	"time"

	"github.com/oncelog/oncelog/producer"
)

// outgoing is a record that the producer is to send, and the pause after it.
type outgoing struct {
	*record
	pause time.Duration
}

// startSender starts the program with the producer. It has a goroutine of its own, because Send may block.
func (w *world) startSender(rng random) {
	p := (&link{w: w, place: atProducer}).newProducer()

	w.outbox = make(chan outgoing, 10_000)
	w.background.Go(func() {
		defer p.Close(w.ctx)
		for {
			select {
			case r := <-w.outbox:
				if rng.percent(w.FuturePercent) {
					future := p.Send(w.ctx, r.toSend())
					w.background.Go(func() { w.awaitFuture(r.record, future) })
				} else {
					p.SendFunc(w.ctx, r.toSend(), func(ack producer.Ack, err error) { w.noteOutcome(r.record, ack, err) })
				}
				time.Sleep(r.pause)
			case <-w.ctx.Done():
				return
			}
		}
	})
}

// awaitFuture waits for a record's outcome. It turns a panic into a failure, because a crash would not print the seed.
func (w *world) awaitFuture(r *record, future producer.Future) {
	defer func() {
		if p := recover(); p != nil {
			w.failf("the future of %v has panicked: %v", r, p)
		}
	}()
	ack, err := future.Wait(w.ctx)
	w.noteOutcome(r, ack, err)
}

// noteOutcome notes what the producer has reported for a record.
func (w *world) noteOutcome(r *record, ack producer.Ack, err error) {
	w.callf("producer: %v has offset %d: %v", r, ack.Offset, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.hasOutcome {
		w.failf("the producer has reported a second outcome for %v", r)
	}
	r.hasOutcome, r.ack, r.err, r.producerForgotten = true, ack, err, w.forgotten[r.partition]
}

// register gives a new record its id.
func (w *world) register(r *record) *record {
	w.mu.Lock()
	defer w.mu.Unlock()
	r.id = len(w.records)
	w.records = append(w.records, r)
	return r
}

// send passes a new record to the producer.
func (w *world) send(r *record, pause time.Duration) *record {
	w.outbox <- outgoing{w.register(r), pause}
	return r
}

// sendGood sends good records of one size to all partitions in turn.
func (w *world) sendGood(count, size int) {
	w.stepf("the producer sends %d good records of %d bytes", count, size)
	for i := range count {
		w.send(&record{kind: good, partition: i % w.Partitions, key: i % w.Keys, size: size}, 0)
	}
}

// sendToPartition sends records of one size to one partition at once. Each is of one of the given kinds.
func (w *world) sendToPartition(rng random, partition, count, size int, kinds ...recordKind) {
	w.stepf("the producer sends %d records of %d bytes to partition %d, each one of %v", count, size, partition, kinds)
	for range count {
		w.send(&record{kind: pick(rng, kinds...), partition: partition, key: rng.IntN(w.Keys), size: size}, 0)
	}
}

// pendingOutcomes returns the number of records for which the producer has not reported an outcome yet.
func (w *world) pendingOutcomes() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.records {
		if !r.hasOutcome {
			n++
		}
	}
	return n
}
