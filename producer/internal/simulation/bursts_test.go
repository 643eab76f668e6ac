package simulation

import (
	"sync"
	"time"
)

// Many bugs show only when one batch or lease meets two different faults in a row, for example a lost response and
// then a refused connection. Independent faults rarely line up like that, so the steps in this file arrange it.

// largeRecord is a size in bytes at which a batch of five records exceeds sizeLimit, and so do the results of three.
const largeRecord = sizeLimit / 5

// faultsAtBatch makes the attempts to send one batch fail in different ways, while the server may expire its producer.
func (w *world) faultsAtBatch(rng random) {
	partition := rng.IntN(w.Partitions)
	send := func(rng random) {
		w.sendToPartition(rng, partition, pick(rng, 1, 3, 12), pick(rng, 10, 10, largeRecord), good)
	}
	expire := func(random) { w.expireProducers(partition) }
	forget := func(random) { w.forgetProducer(partition) }
	w.injectBurst(rng, atProducer, send, send, expire, forget, forget)
	// This batch may get its response while an earlier one is still in flight.
	w.sendToPartition(rng, partition, 1, 10, good)
}

// faultsAtLease makes the commits and renewals of one consumer fail in different ways, while its handler fails too, and
// the operator may move its position back.
func (w *world) faultsAtLease(rng random) {
	r, partition := pick(rng, w.programs...).reader, rng.IntN(w.Partitions)
	send := func(rng random) {
		w.sendToPartition(rng, partition, 8, pick(rng, 10, largeRecord), good, good, good, good, flaky, poison)
	}

	rewind := func(rng random) {
		w.readLog()
		w.seekTo(r, partition, max(w.positions(r)[partition].next-pick(rng, 1, 1, 3, 10), 0))
	}

	rewindWhenOverdue := func(rng random) {
		time.Sleep(w.Lease * 2 / 3)
		rewind(rng)
	}

	outlastLease := func(random) { time.Sleep(w.Lease) }
	w.sendToPartition(rng, partition, 1, 10, good) // A worker claims a partition only if it has records.
	time.Sleep(time.Second)
	w.injectBurst(rng, r.name, send, send, rewind, rewindWhenOverdue, rewindWhenOverdue, outlastLease, w.restartServer)
}

// injectBurst injects different faults at one place, each directly after the other, so that no retry succeeds in
// between. It calls begin during the first fault. Each fault lasts until a write has met it and one of the events has
// happened.
func (w *world) injectBurst(rng random, place string, begin func(random), events ...func(random)) {
	for i, f := range w.chooseBurst(rng) {
		writeSeen := make(chan struct{})
		f.place, f.percent, f.onWrite = place, 100, sync.OnceFunc(func() { close(writeSeen) })
		end := w.inject(f, never)
		if i == 0 {
			begin(rng.fork())
		}
		endsWithin(w.Lease/2, writeSeen) // The client may be stopped, or still be waiting for an earlier response.
		time.Sleep(w.Latency + rng.upTo(pick(rng, 50*time.Millisecond, time.Second)))
		pick(rng, events...)(rng.fork())
		end()
	}
}

// chooseBurst returns two or three different faults. The first lets a write take effect without its client knowing.
func (w *world) chooseBurst(rng random) []fault {
	burst := []fault{
		{kind: lostResponses, symptom: pick(rng, reset, badGateway)},
		{kind: lostResponses, symptom: silence},
		{kind: lateRequests, delay: 2 * w.RequestTimeout},
	}

	first := pick(rng, 0, 0, 1, 2)
	burst[0], burst[first] = burst[first], burst[0]
	burst = append(burst[:2],
		fault{kind: lostRequests, symptom: refused},
		fault{kind: lostRequests, symptom: pick(rng, reset, badGateway)})

	rest := burst[1:]
	rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return burst[:pick(rng, 2, 3)]
}
