package consumer

import (
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// straySearchInterval is the time between two searches for stray leases while a lost claim may still arrive.
const straySearchInterval = 2 * time.Second

// straySearch schedules a worker's searches for stray leases: those that the server has under one of the worker's
// names, without the worker's knowledge. A claim that arrives after its own retry leaves them, and so does a rollback
// of the server's disk. Nobody would read their partitions until they expire.
type straySearch struct {
	inFlight bool
	nextAt   time.Time
	until    time.Time
}

// suspectStrayLeases makes the worker search for stray leases now, and then regularly for the duration of a lease.
func (w *worker) suspectStrayLeases() {
	w.strays.nextAt, w.strays.until = w.now, w.now.Add(w.Lease)
}

// searchStrayLeasesIfDue lists the consumer's leases in the background, and releases the worker's strays.
func (w *worker) searchStrayLeasesIfDue() {
	due := w.now.Before(w.strays.until) && !w.now.Before(w.strays.nextAt)
	if !due || w.strays.inFlight || w.isStopped() {
		return
	}

	w.strays.inFlight, w.strays.nextAt = true, w.now.Add(straySearchInterval)
	w.runAsync(func() func() {
		state, err := w.client.Consumer(w.runCtx, w.Topic, w.Name)
		return func() {
			w.strays.inFlight = false
			if err != nil {
				return // the next search tries again, and at worst the strays expire
			}

			for _, p := range state.Partitions {
				if w.isStrayLease(p) {
					w.queueReleases(leaseID{*p.Holder, *p.Generation})
				}
			}
		}
	})
}

func (w *worker) isStrayLease(p openapi.ConsumerPosition) bool {
	if p.Holder == nil || p.Generation == nil || !w.members.isOurs(*p.Holder) {
		return false
	}
	if w.members.isInRequest(*p.Holder) {
		return false // that request either ends the lease, or is about to return it
	}

	known := w.leases[p.Partition]
	return known == nil || known.generation != *p.Generation
}
