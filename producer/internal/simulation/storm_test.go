package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/webhook/push"
)

// step is something that the test does to a world.
type step func(*world, dice)

const stormLength = 20 // steps

// stormSteps has each step as often as it should come.
var stormSteps = slices.Concat(
	slices.Repeat([]step{(*world).sendBurst}, 4),
	slices.Repeat([]step{(*world).disturbNetwork}, 4),
	slices.Repeat([]step{(*world).disturbEngine}, 3),
	slices.Repeat([]step{(*world).toggleProgram}, 2),
	[]step{(*world).faultsAtBatch, (*world).faultsAtLease, (*world).startReadLoop},
	[]step{(*world).stallAmidLetters, (*world).restartServer, (*world).updatePush, (*world).seek, (*world).trim, (*world).erase},
)

func (w *world) storm(d dice) {
	w.sendBurst(d.fork())
	for range stormLength {
		time.Sleep(d.upTo(pick(d, 50*time.Millisecond, time.Second, 6*time.Second)))
		pick(d, stormSteps...)(w, d.fork())
	}
}

// sendBurst sends records of all natures, at once or over some seconds.
func (w *world) sendBurst(d dice) {
	count, size, poisoned := pick(d, 3, 15, 40), pick(d, 10, 10, 600), pick(d, 0, 10, 50)
	pause := pick(d, 0, 0, 2*time.Millisecond, 200*time.Millisecond)
	w.stepf("the producer sends %d records of %d bytes, %v apart, with %d%% poison", count, size, pause, poisoned)

	for range count {
		r := &record{nature: good, partition: d.IntN(w.Partitions), key: d.IntN(w.Keys), size: size}
		switch {
		case d.percent(poisoned):
			r.nature = poison
		case d.percent(15):
			r.nature = pick(d, flaky, noise)
		case d.percent(2):
			r.nature, r.size = oversized, sizeLimit+1
		case d.IntN(300) == 0:
			r.nature = slow
		}
		w.send(r, pause)
	}
}

func (w *world) disturbNetwork(d dice) {
	place := pick(d, atNetwork, atNetwork, atNetwork, atProducer, atReadLoops, serialName, poolName, transformName)
	w.disturb(d, place, w.Lease, pick(d, lateRequests, lateAnswers, slowWrites, stall, lostRequests, lostAnswers, thinLine))
}

func (w *world) disturbEngine(d dice) {
	w.disturb(d, pick(d, pushName, pushName, atLetters, atDisk), push.LeaseTime,
		pick(d, lateRequests, lateAnswers, slowWrites, stall, lostRequests, lostAnswers))
}

// disturb begins a fault whose length and delays are up to two leases.
func (w *world) disturb(d dice, place string, lease time.Duration, kind faultKind) {
	someTime := func() time.Duration { return d.upTo(pick(d, lease/3, lease/2, 2*lease)) }
	w.inject(fault{
		kind: kind, place: place, percent: pick(d, 20, 50, 100), delay: someTime(),
		symptom: pick(d, reset, badGateway, silence), rate: pick(d, 2000, 10_000),
	}, someTime())
}

// stallAmidLetters stalls writes for longer than the push waits for one, while dead letters keep becoming due. The other
// steps rarely bring those two together.
func (w *world) stallAmidLetters(d dice) {
	const count = 32
	lasts := push.LeaseTime/time.Duration(pick(d, 6, 2, 2)) + d.upTo(3*time.Second)
	pause := (lasts + 2*time.Second) / count
	partition := d.IntN(w.Partitions)
	w.stepf("the producer sends %d records to partition %d, %v apart, mostly poison", count, partition, pause)
	for key := range count {
		w.send(&record{nature: pick(d, good, poison, poison, poison), partition: partition, key: key, size: 10}, pause)
	}
	time.Sleep(d.upTo(2 * time.Second))
	w.inject(fault{kind: stall, place: pick(d, atDisk, atLetters, atLetters)}, lasts)
}

// toggleProgram stops or kills a program with workers, or starts it again.
func (w *world) toggleProgram(d dice) {
	p := pick(d, w.programs...)
	if p.running() {
		pick(d, p.stop, p.stop, p.kill)()
		if d.percent(50) {
			return
		}
	}
	p.start()
}

func (w *world) restartServer(d dice) {
	pick(d, w.stopServer, w.killServer)()
	if d.percent(50) {
		pick(d, w.sendBurst, w.toggleProgram)(d)
	}
	time.Sleep(d.upTo(pick(d, time.Second, 2*w.Lease)))
	w.startServer()
}

// Once the faults have ended, all work must be done within recoveryTime, plus recordTime for each record that is waiting.
const (
	// recoveryTime lets a lost request time out, and then a lease that nobody knows of.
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

	limit := recoveryTime + time.Duration(backlog+w.unanswered())*recordTime
	for _, rec := range w.records {
		if rec.nature == slow {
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
	if n := w.unanswered(); n > 0 {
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
