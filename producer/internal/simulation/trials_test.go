package simulation

import (
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/push"
)

// trials are hardships that last until their promise is kept or broken. A fault of the storm ends by itself, so it cannot
// show that something would be stuck for as long as the fault lasts.
var trials = []step{
	(*world).workWithSlowWrites,
	(*world).workOnThinLine,
	(*world).workBesideFailures,
	(*world).stopDuringOutage,
}

// workWithSlowWrites expects all work to be done although each write takes about a third of a lease.
func (w *world) workWithSlowWrites(d dice) {
	percent := time.Duration(pick(d, 20, 34, 40))
	delay, pushDelay := w.Lease*percent/100, pick(d, w.Lease, push.LeaseTime)*percent/100
	w.inject(fault{kind: slowWrites, place: atNetwork, delay: delay}, never)
	w.inject(fault{kind: slowWrites, place: pushName, delay: pushDelay}, never)
	for range 3 { // the later records meet leases that have had to be renewed
		w.sendGood(2*w.Partitions, 10)
		time.Sleep(d.upTo(w.Lease))
	}
	w.await(recoveryTime+40*max(delay, pushDelay), "of slow writes", w.workLeft)
}

// workOnThinLine expects the producer to store all records over a line on which one batch takes a third of the request
// timeout. Batches that are sent side by side time each other out.
func (w *world) workOnThinLine(dice) {
	const batches, recordsEach = 12, 4
	// A producer that expired during each upload would send its batches several times, which the time limit does not cover.
	noExpiry := openapi.TopicConfig{ProducerExpiryMs: new(never.Milliseconds())}
	_, err := w.operator.UpdateTopic(w.ctx, inputTopic, openapi.PutTopicRequest{TopicConfig: noExpiry}, nil)
	w.must(err)
	batchBytes, batchTime := min(w.BatchBytes, sizeLimit), w.RequestTimeout/3
	w.inject(fault{kind: thinLine, place: atProducer, rate: int(float64(batchBytes) / batchTime.Seconds())}, never)
	w.sendGood(batches*recordsEach, batchBytes/(recordsEach+1))
	w.await(recoveryTime+4*batches*batchTime, "on a thin line", w.workLeft)
}

// workBesideFailures expects a record of one partition to be handled while one in each other partition keeps failing.
func (w *world) workBesideFailures(d dice) {
	healthy, takes := d.IntN(w.Partitions), pick(d, 100*time.Millisecond, 5*time.Second, 40*time.Second)
	w.stepf("all partitions but %d get a record whose calls fail after %v", healthy, takes)
	w.locked(func() { w.stuckFor = takes })

	for p := range w.Partitions {
		if p != healthy {
			w.send(&record{nature: stuck, partition: p, size: 10}, 0)
		}
	}

	time.Sleep(d.upTo(30 * time.Second))
	w.stepf("partition %d gets a good record", healthy)
	rec := w.send(&record{nature: good, partition: healthy, size: 10}, 0)
	w.await(recoveryTime+time.Duration(w.Partitions)*takes, "beside failing partitions", func() string {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, r := range w.readers {
			if r.history(rec).firstSuccess == 0 {
				return fmt.Sprintf("%s has not handled %v", r.name, rec)
			}
		}
		return ""
	})
}

// stopDuringOutage expects the workers to stop while they cannot reach the server, and the server while its push cannot
// reach the engine.
func (w *world) stopDuringOutage(d dice) {
	w.sendBurst(d)
	time.Sleep(d.upTo(3 * time.Second))
	down := d.percent(50)
	if down {
		w.killServer()
	} else {
		for _, place := range []string{atNetwork, pushName} {
			w.inject(fault{
				kind: pick(d, lostRequests, lostAnswers), place: place, percent: 100, symptom: pick(d, badGateway, silence),
			}, never)
		}
	}

	time.Sleep(d.upTo(w.Lease))
	w.stopPrograms()
	if !down {
		w.stopServer()
	}
	w.startServer()
}
