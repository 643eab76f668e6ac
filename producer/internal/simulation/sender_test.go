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
func (w *world) startSender() {
	p := (&line{w: w, place: atProducer}).newProducer()
	w.outbox = make(chan outgoing, 10_000)
	w.background.Go(func() {
		defer p.Close(w.ctx)
		for {
			select {
			case r := <-w.outbox:
				p.SendFunc(w.ctx, r.toSend(), func(ack producer.Ack, err error) {
					w.callf("producer: %v has offset %d: %v", r.record, ack.Offset, err)
					w.locked(func() { r.answered, r.ack, r.err, r.afterRollback = true, ack, err, w.rolledBack })
				})
				time.Sleep(r.pause)
			case <-w.ctx.Done():
				return
			}
		}
	})
}

// send gives a record its id, and passes it to the producer.
func (w *world) send(r *record, pause time.Duration) *record {
	w.locked(func() {
		r.id = len(w.records)
		w.records = append(w.records, r)
	})
	w.outbox <- outgoing{r, pause}
	return r
}

// sendGood sends good records of one size to all partitions in turn.
func (w *world) sendGood(count, size int) {
	w.stepf("the producer sends %d good records of %d bytes", count, size)
	for i := range count {
		w.send(&record{nature: good, partition: i % w.Partitions, key: i % w.Keys, size: size}, 0)
	}
}

// unanswered returns the number of records of which the producer has not said anything yet.
func (w *world) unanswered() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.records {
		if !r.answered {
			n++
		}
	}
	return n
}
