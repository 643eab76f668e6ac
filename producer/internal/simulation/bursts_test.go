package simulation

import (
	"sync"
	"time"
)

// Many bugs show only when one batch or lease meets two different faults in a row, for example a lost response and then a
// refused connection. Independent faults rarely line up like that, so the steps in this file arrange it.

// largeRecord is a size in bytes at which a batch of five records exceeds sizeLimit, and so do the results of three.
const largeRecord = sizeLimit / 5

// faultsAtBatch makes the attempts to send one batch fail in different ways, while the server may expire its producer.
func (w *world) faultsAtBatch(d dice) {
	partition := d.IntN(w.Partitions)
	send := func(d dice) { w.sendToPartition(d, partition, pick(d, 1, 3, 12), pick(d, 10, 10, largeRecord), good) }
	expire := func(dice) { w.expireProducers(partition) }
	forget := func(dice) { w.forgetProducer(partition) }
	w.injectBurst(d, atProducer, send, send, expire, forget, forget)
	w.sendToPartition(d, partition, 1, 10, good) // This batch may get its response while an earlier one is still in flight.
}

// faultsAtLease makes the commits and renewals of one consumer fail in different ways, while its handler fails too, and
// the operator may move its position back.
func (w *world) faultsAtLease(d dice) {
	r, partition := pick(d, w.programs...).reader, d.IntN(w.Partitions)
	send := func(d dice) {
		w.sendToPartition(d, partition, 8, pick(d, 10, largeRecord), good, good, good, good, flaky, poison)
	}

	rewind := func(d dice) {
		w.readLog()
		w.seekTo(r, partition, max(w.positions(r)[partition].next-pick(d, 1, 1, 3, 10), 0))
	}

	rewindWhenOverdue := func(d dice) {
		time.Sleep(w.Lease * 2 / 3)
		rewind(d)
	}

	outlastLease := func(dice) { time.Sleep(w.Lease) }
	w.sendToPartition(d, partition, 1, 10, good) // A worker claims a partition only if it has records.
	time.Sleep(time.Second)
	w.injectBurst(d, r.name, send, send, rewind, rewindWhenOverdue, rewindWhenOverdue, outlastLease, w.restartServer)
}

// injectBurst injects different faults at one place, each directly after the other, so that no retry succeeds in between.
// It calls begin during the first fault. Each fault waits for a write to strike, and ends after one of the events.
func (w *world) injectBurst(d dice, place string, begin func(dice), events ...func(dice)) {
	for i, f := range w.chooseBurst(d) {
		struck := make(chan struct{})
		f.place, f.percent, f.onWrite = place, 100, sync.OnceFunc(func() { close(struck) })
		end := w.inject(f, never)
		if i == 0 {
			begin(d.fork())
		}
		endsWithin(w.Lease/2, struck) // The client may be stopped, or still be waiting for an earlier response.
		time.Sleep(w.Latency + d.upTo(pick(d, 50*time.Millisecond, time.Second)))
		pick(d, events...)(d.fork())
		end()
	}
}

// chooseBurst returns two or three different faults. The first lets a write take effect without its client knowing.
func (w *world) chooseBurst(d dice) []fault {
	burst := []fault{
		{kind: lostAnswers, symptom: pick(d, reset, badGateway)},
		{kind: lostAnswers, symptom: silence},
		{kind: lateRequests, delay: 2 * w.RequestTimeout},
	}
	first := pick(d, 0, 0, 1, 2)
	burst[0], burst[first] = burst[first], burst[0]
	burst = append(burst[:2], fault{kind: lostRequests, symptom: refused}, fault{
		kind: lostRequests, symptom: pick(d, reset, badGateway),
	})
	rest := burst[1:]
	d.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	return burst[:pick(d, 2, 3)]
}
