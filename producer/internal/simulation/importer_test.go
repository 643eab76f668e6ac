package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

const importTopic = "imported"

// importer is a program that uses producer.WithResume. It runs again and again on a growing input, each time with
// other settings, and most of its runs are killed. It has a topic of its own, because it sends records more than once.
type importer struct {
	w       *world
	dice    dice
	input   []producer.Record
	stop    context.CancelFunc
	stopped chan struct{}
}

// importRun is how one run of the importer sends its input.
type importRun struct {
	BatchBytes   int
	WaitPercent  int // of the records, after which the program waits for the acknowledgement
	FlushPercent int
	Pause        time.Duration // between records
	KilledAfter  time.Duration
}

func (w *world) startImporter(d dice) {
	ctx, stop := context.WithCancel(w.ctx)
	m := &importer{w: w, dice: d, stop: stop, stopped: make(chan struct{})}
	w.importer = m
	w.background.Go(func() {
		defer close(m.stopped)
		for runs := 0; runs < 12 && sleep(ctx, d.upTo(10*time.Second)) == nil; runs++ {
			m.growInput()
			if d.percent(50) {
				w.disturb(d, atImporter, w.Lease, pick(d, lateRequests, lateAnswers, lostRequests, lostAnswers))
			}
			// These errors come from the faults. A claim that arrives late fences the run, and a rollback removes its
			// records or its name.
			err := m.run(m.chooseRun(d.upTo(pick(d, 4*w.Latency, 20*w.Latency, 10*time.Second))))
			if e, ok := errors.AsType[*producer.Error](err); ok && !e.Retryable && !slices.Contains([]producer.Code{
				producer.CodeBlocked, producer.CodeDeliveryTimeout, producer.CodeProducerFenced,
				producer.CodeOutOfOrderSequence, producer.CodeUnknownProducerID,
			}, e.Code) {
				w.failf("importer: an unchanged input has failed: %v", err)
			}
		}
	})
}

func (m *importer) growInput() {
	d := m.dice
	for range pick(d, 0, 3, 20) {
		r := producer.Record{Topic: importTopic, Value: fmt.Appendf(nil, "%-*d", pick(d, 10, 10, 3000), len(m.input))}
		if d.percent(80) {
			r.Key = fmt.Append(nil, d.IntN(20))
		}
		m.input = append(m.input, r)
	}
}

func (m *importer) chooseRun(killedAfter time.Duration) importRun {
	d := m.dice
	return importRun{
		BatchBytes: pick(d, 1, 4<<10, 256<<10), WaitPercent: pick(d, 0, 0, 10, 100), FlushPercent: pick(d, 0, 0, 10),
		Pause: pick(d, 0, 0, time.Millisecond), KilledAfter: killedAfter,
	}
}

// run sends the whole input, and returns the error of Close. It returns nil if the run was killed.
func (m *importer) run(settings importRun) error {
	w, d := m.w, m.dice.fork()
	w.stepf("importer: a run with %d records and %+v", len(m.input), settings)
	network := &line{w: w, place: atImporter}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer time.AfterFunc(settings.KilledAfter, func() {
		network.cut.Store(true)
		cancel()
	}).Stop()
	p, err := producer.New(serverURL, producer.WithName("importer"), producer.WithResume(),
		producer.WithTransport(network), producer.WithRequestTimeout(w.RequestTimeout), producer.WithMaxBlock(5*time.Second),
		producer.WithBatchBytes(settings.BatchBytes), producer.WithMaxInFlight(w.InFlight), producer.WithDeliveryTimeout(w.DeliveryTimeout))
	if err != nil {
		return err
	}
	var outcomes sync.WaitGroup
	for _, r := range m.input {
		if d.percent(settings.WaitPercent) {
			_, _ = p.Send(ctx, r).Wait(ctx) // Close returns any error, as it does for Flush.
		} else {
			outcomes.Add(1)
			p.SendFunc(ctx, r, func(producer.Ack, error) { outcomes.Done() })
		}
		if d.percent(settings.FlushPercent) {
			_ = p.Flush(ctx)
		}
		if sleep(ctx, settings.Pause) != nil || ctx.Err() != nil {
			break
		}
	}
	err = p.Close(ctx)
	outcomes.Wait()
	w.stepf("importer: the run ends: %v", err)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// finish makes a last run without faults, and then expects each record of the input once, in order.
func (m *importer) finish() {
	w := m.w
	m.stop()
	<-m.stopped
	w.faults.end()
	time.Sleep(time.Second) // The delayed claim of a killed run still has to cross the line, and would fence the last run.
	m.growInput()
	if err := m.run(m.chooseRun(never)); err != nil {
		w.failf("importer: a run without faults has failed: %v", err)
	}
	want := make([][][]byte, w.Partitions)
	for _, r := range m.input {
		partition := 0
		if r.Key != nil {
			partition = batch.KeyPartition(r.Key, w.Partitions)
		}
		want[partition] = append(want[partition], bytes.TrimSpace(r.Value))
	}
	for partition := range want {
		var got [][]byte
		for r, err := range w.operator.Read(w.ctx, importTopic, partition, producer.Read{}) {
			w.must(err)
			got = append(got, bytes.TrimSpace(r.Value))
		}
		if !slices.EqualFunc(got, want[partition], bytes.Equal) {
			w.failf("importer: partition %d has the records %s instead of %s", partition, got, want[partition])
		}
	}
}
