package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/webhook/push"
)

// step is an action of the test, such as sending records or injecting a fault.
type step func(*world, random)

const stormLength = 20 // steps

// stormSteps lists the steps of a storm. A step is repeated in proportion to its probability.
var stormSteps = slices.Concat(
	slices.Repeat([]step{(*world).sendBurst}, 4),
	slices.Repeat([]step{(*world).injectNetworkFault}, 4),
	slices.Repeat([]step{(*world).injectEngineFault}, 3),
	slices.Repeat([]step{(*world).toggleProgram}, 2),
	[]step{(*world).faultsAtBatch, (*world).faultsAtLease, (*world).startReadLoop},
	[]step{(*world).stallDuringDeadLetters, (*world).restartServer, (*world).updatePush},
	[]step{(*world).seek, (*world).trim, (*world).erase},
)

// storm runs random steps at random intervals.
func (w *world) storm(rng random) {
	w.sendBurst(rng.fork())
	for range stormLength {
		time.Sleep(rng.upTo(pick(rng, 50*time.Millisecond, time.Second, 6*time.Second)))
		pick(rng, stormSteps...)(w, rng.fork())
	}
}

// sendBurst sends records of all kinds, at once or over some seconds.
func (w *world) sendBurst(rng random) {
	count, size, poisoned := pick(rng, 3, 15, 40), pick(rng, 10, 10, 600), pick(rng, 0, 10, 50)
	pause := pick(rng, 0, 0, 2*time.Millisecond, 200*time.Millisecond)
	w.stepf("the producer sends %d records of %d bytes, %v apart, with %d%% poison", count, size, pause, poisoned)

	for range count {
		r := &record{kind: good, partition: rng.IntN(w.Partitions), key: rng.IntN(w.Keys), size: size}
		switch {
		case rng.percent(poisoned):
			r.kind = poison
		case rng.percent(15):
			r.kind = pick(rng, flaky, noise)
		case rng.percent(2):
			r.kind, r.size = oversized, sizeLimit+1
		case rng.IntN(300) == 0:
			r.kind = slow
		}
		w.send(r, pause)
	}
}

func (w *world) injectNetworkFault(rng random) {
	place := pick(rng, atNetwork, atNetwork, atNetwork, atProducer, atReadLoops, serialName, poolName, transformName)
	kind := pick(rng, lateRequests, lateResponses, slowWrites, stall, lostRequests, lostResponses, slowLink)
	w.injectRandomFault(rng, place, w.Lease, kind)
}

func (w *world) injectEngineFault(rng random) {
	w.injectRandomFault(rng, pick(rng, pushName, pushName, atDeadLetters, atDisk), push.LeaseTime,
		pick(rng, lateRequests, lateResponses, slowWrites, stall, lostRequests, lostResponses))
}

// injectRandomFault begins a fault whose length and delays are up to two leases.
func (w *world) injectRandomFault(rng random, place string, lease time.Duration, kind faultKind) {
	someTime := func() time.Duration { return rng.upTo(pick(rng, lease/3, lease/2, 2*lease)) }
	w.inject(fault{
		kind: kind, place: place, percent: pick(rng, 20, 50, 100), delay: someTime(),
		symptom: pick(rng, reset, badGateway, silence), rate: pick(rng, 2000, 10_000),
	}, someTime())
}

// stallDuringDeadLetters stalls writes for longer than the push waits for one, while dead letters keep becoming due.
// The other steps rarely bring those two together.
func (w *world) stallDuringDeadLetters(rng random) {
	const count = 32
	lasts := push.LeaseTime/time.Duration(pick(rng, 6, 2, 2)) + rng.upTo(3*time.Second)
	pause := (lasts + 2*time.Second) / count
	partition := rng.IntN(w.Partitions)
	w.stepf("the producer sends %d records to partition %d, %v apart, mostly poison", count, partition, pause)
	for key := range count {
		w.send(&record{kind: pick(rng, good, poison, poison, poison), partition: partition, key: key, size: 10}, pause)
	}
	time.Sleep(rng.upTo(2 * time.Second))
	w.inject(fault{kind: stall, place: pick(rng, atDisk, atDeadLetters, atDeadLetters)}, lasts)
}

// toggleProgram stops or kills a program with workers, or starts it again.
func (w *world) toggleProgram(rng random) {
	p := pick(rng, w.programs...)
	if p.running() {
		pick(rng, p.stop, p.stop, p.kill)()
		if rng.percent(50) {
			return
		}
	}
	p.start()
}

func (w *world) restartServer(rng random) {
	pick(rng, w.stopServer, w.killServer)()
	if rng.percent(50) {
		pick(rng, w.sendBurst, w.toggleProgram)(rng)
	}
	time.Sleep(rng.upTo(pick(rng, time.Second, 2*w.Lease)))
	w.startServer()
}

// Once the faults have ended, all work must be done within recoveryTime, plus recordTime for each record that is
// waiting.
const (
	// recoveryTime lets a lost request time out, and then a lease that no worker knows it holds.
	recoveryTime = 80 * time.Second
	// recordTime is enough for two calls and the delay between them.
	recordTime = 2 * time.Second
)

// settle ends all faults, and waits until all work is done.
func (w *world) settle() {
	w.locked(func() { w.stuckFor = 0 })
	w.faults.end()
	w.stepf("the faults have ended")
	w.startPrograms()

	backlog := 0
	for _, r := range w.readers {
		backlog = max(backlog, w.lag(r))
	}

	limit := recoveryTime + time.Duration(backlog+w.pendingOutcomes())*recordTime
	for _, rec := range w.records {
		if rec.kind == slow {
			limit += w.slowCallTime()
		}
	}

	w.await(limit, "without faults", w.workLeft)
	w.awaitReadLoops()

	// A batch that the producer had given up while it was in flight may have been stored in the meantime.
	w.await(limit+time.Duration(len(w.records))*recordTime, "without faults", w.workLeft)
}

// workLeft describes some work that is not done, or returns "".
func (w *world) workLeft() string {
	if n := w.pendingOutcomes(); n > 0 {
		return fmt.Sprintf("the producer has no result for %d records", n)
	}
	for _, r := range w.readers {
		if n := w.lag(r); n > 0 {
			return fmt.Sprintf("%s has not committed %d records", r.name, n)
		}
	}
	return ""
}

func (w *world) lag(r *reader) (records int) {
	for _, p := range w.positions(r) {
		records += p.lag
	}
	return records
}
