package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// resultsEach is how many results the transform makes of a record. Those of a full call are too large for the proxy.
const resultsEach = 2

// workerStopTime is how long Run and Transact may take to return after their context has ended, whatever the server
// does. A running call has five seconds, and the last commits have ten.
const workerStopTime = 16 * time.Second

// program runs workers of one consumer. It can be stopped and started again.
type program struct {
	*reader
	member string

	// These belong to its latest start.
	link   *link
	cancel context.CancelFunc // nil: it has been told to stop
	ended  chan struct{}
}

func newProgram(r *reader, number int) *program {
	p := &program{reader: r, member: fmt.Sprint(r.name, number), ended: make(chan struct{})}
	close(p.ended)
	return p
}

func (p *program) running() bool { return p.cancel != nil }

// start starts the program as soon as its last run has ended.
func (p *program) start() {
	w := p.w
	w.stepf("%s starts", p.member)
	ctx, cancel := context.WithCancel(w.ctx)
	previous, ended := p.ended, make(chan struct{})
	p.link, p.cancel, p.ended = &link{w: w, place: p.name}, cancel, ended

	client := p.link.newProducer()
	go func() {
		defer close(ended)
		defer client.Close(ctx)
		<-previous
		if err := p.work(ctx, client); ctx.Err() == nil {
			w.failf("%s has ended by itself: %v", p.member, err)
		}
	}()
}

// stop tells the program to stop, and expects it to end in time. It does not wait for that.
func (p *program) stop() {
	w, ended := p.w, p.ended
	w.stepf("%s stops", p.member)
	p.cancel()
	p.cancel = nil
	w.stopping.Go(func() {
		if !endsWithin(workerStopTime, ended) {
			w.failf("%s has not returned within %v of its stop", p.member, workerStopTime)
		}
	})
}

// kill cuts the program's link and stops it, so that no more of its requests reach the server.
func (p *program) kill() {
	p.w.stepf("%s loses its link permanently", p.member)
	p.link.cut.Store(true)
	p.stop()
}

func (p *program) consumer() consumer.Consumer {
	c := consumer.Consumer{
		Topic: inputTopic, Name: p.name, Lease: p.w.Lease,
		Workers: p.Workers, Concurrency: p.Concurrency, MaxRecords: p.MaxRecords,
	}
	if p.Named {
		c.Member = p.member
	}
	if p.Retries {
		c.RetryDelay = 200 * time.Millisecond
	}
	if p.Letters {
		c.DeadLetterTopic, c.MaxAttempts = p.deadLetterTopic(), p.MaxAttempts
	}

	return c
}

func (p *program) work(ctx context.Context, client *producer.Producer) error {
	if p.name == transformName {
		return p.consumer().Transact(ctx, client, p.transform)
	}
	return p.consumer().Run(ctx, client.Client(), p.handleAll)
}

func (p *program) handleAll(ctx context.Context, records []producer.Stored) error {
	for _, r := range records {
		if err := p.handle(ctx, p.w.recordOf(r.Value)); err != nil {
			return err
		}
	}
	return nil
}

// transform sends its results first, so that a call that fails leaves some that must not be stored.
func (p *program) transform(ctx context.Context, tx *producer.Tx, records []producer.Stored) error {
	for _, r := range records {
		for range resultsEach {
			if err := tx.Send(producer.Record{Topic: resultTopic, Value: r.Value}); err != nil {
				return err
			}
		}
	}
	return p.handleAll(ctx, records)
}

// startPrograms starts the programs that are stopped.
func (w *world) startPrograms() {
	for _, p := range w.programs {
		if !p.running() {
			p.start()
		}
	}
}

// stopPrograms stops all programs, and waits until they have ended or exceeded their time limit.
func (w *world) stopPrograms() {
	for _, p := range w.programs {
		if p.running() {
			p.stop()
		}
	}
	w.stopping.Wait()
}
