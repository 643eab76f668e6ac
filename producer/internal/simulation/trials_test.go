package simulation

import (
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/push"
)

// trials inject faults that last until the required progress is made or its time limit passes. A fault of the storm
// ends by itself, so it cannot show that something would be stuck for as long as the fault lasts.
var trials = []step{
	(*world).workWithSlowWrites,
	(*world).workOnSlowLink,
	(*world).workBesideFailures,
	(*world).stopDuringOutage,
}

// workWithSlowWrites expects all work to be done although each write takes about a third of a lease.
func (w *world) workWithSlowWrites(rng random) {
	percent := time.Duration(pick(rng, 20, 34, 40))
	delay, pushDelay := w.Lease*percent/100, pick(rng, w.Lease, push.LeaseTime)*percent/100
	w.inject(fault{kind: slowWrites, place: atNetwork, delay: delay}, never)
	w.inject(fault{kind: slowWrites, place: pushName, delay: pushDelay}, never)
	for range 3 { // the later records meet leases that have had to be renewed
		w.sendGood(2*w.Partitions, 10)
		time.Sleep(rng.upTo(w.Lease))
	}

	writes := time.Duration(10 * max(w.Partitions, 4)) // a slow handler takes one partition after the other
	w.await(recoveryTime+writes*max(delay, pushDelay), "of slow writes", w.workLeft)
}

// workOnSlowLink expects the producer to store all records over a link on which one batch takes a third of the request
// timeout. Batches that are sent side by side time each other out.
func (w *world) workOnSlowLink(random) {
	const batches, recordsEach = 12, 4
	// A producer that expired during each upload would send its batches several times, which the time limit does not
	// cover.
	noExpiry := openapi.TopicConfig{ProducerExpiryMs: new(never.Milliseconds())}

	_, err := w.operator.UpdateTopic(w.ctx, inputTopic, openapi.PutTopicRequest{TopicConfig: noExpiry}, nil)
	w.must(err)

	batchBytes, batchTime := min(w.BatchBytes, sizeLimit), w.RequestTimeout/3
	w.inject(fault{kind: slowLink, place: atProducer, rate: int(float64(batchBytes) / batchTime.Seconds())}, never)
	for i := range batches * recordsEach {
		partition := i % min(w.Partitions, 4) // in more partitions, the records would not fill the batches
		w.send(&record{kind: good, partition: partition, key: i % w.Keys, size: batchBytes / (recordsEach + 1)}, 0)
	}
	w.await(recoveryTime+4*batches*batchTime, "on a slow link", w.workLeft)
}

// workBesideFailures expects a record of one partition to be handled while one in each other partition keeps failing.
func (w *world) workBesideFailures(rng random) {
	healthy, takes := rng.IntN(w.Partitions), pick(rng, 100*time.Millisecond, 5*time.Second, 40*time.Second)
	w.stepf("all partitions but %d get a record whose calls fail after %v", healthy, takes)
	w.locked(func() { w.stuckFor = takes })

	for p := range w.Partitions {
		if p != healthy {
			w.send(&record{kind: stuck, partition: p, size: 10}, 0)
		}
	}

	time.Sleep(rng.upTo(30 * time.Second))
	w.stepf("partition %d gets a good record", healthy)
	rec := w.send(&record{kind: good, partition: healthy, size: 10}, 0)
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
func (w *world) stopDuringOutage(rng random) {
	w.sendBurst(rng)
	time.Sleep(rng.upTo(3 * time.Second))
	down := rng.percent(50)
	if down {
		w.killServer()
	} else {
		for _, place := range []string{atNetwork, pushName} {
			w.inject(fault{
				kind: pick(rng, lostRequests, lostResponses), place: place, percent: 100,
				symptom: pick(rng, badGateway, silence),
			}, never)
		}
	}

	time.Sleep(rng.upTo(w.Lease))
	w.stopPrograms()
	if !down {
		w.stopServer()
	}
	w.startServer()
}
