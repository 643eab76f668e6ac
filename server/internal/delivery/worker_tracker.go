package delivery

import (
	"maps"
	"sync"
	"time"
)

// minIdleClaimAge is how long a claim is under way before it counts as a waiting worker. The engine tells only at the end
// whether it has admitted a claim, but it refuses sooner than this.
const minIdleClaimAge = 250 * time.Millisecond

// workerTracker knows which consumers have had workers at this server. The zero value is ready, and safe for concurrent use.
type workerTracker struct {
	mu         sync.Mutex
	byConsumer map[consumerName]*workerActivity
}

// workerActivity is what this server has seen of one consumer's workers.
type workerActivity struct {
	firstSeen, lastSeen time.Time               // signs of life; zero: none
	claims              map[*time.Time]struct{} // the beginnings of those under way
}

func (a *workerActivity) markSeen(t time.Time) {
	if a.firstSeen.IsZero() {
		a.firstSeen = t
	}
	a.lastSeen = latest(a.lastSeen, t)
}

// countIdleWorkers returns the number of claims that wait for records.
func (a *workerActivity) countIdleWorkers(now time.Time) (n int) {
	for began := range a.claims {
		if now.Sub(*began) >= minIdleClaimAge {
			n++
		}
	}
	return n
}

// withActivity runs f on a consumer's presence. It keeps only one that knows something: refused claims can name any number of consumers.
func (t *workerTracker) withActivity(id consumerName, f func(*workerActivity)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.byConsumer[id]
	if a == nil {
		a = &workerActivity{}
	}
	if f(a); a.lastSeen.IsZero() && len(a.claims) == 0 {
		delete(t.byConsumer, id)
		return
	}
	if t.byConsumer == nil {
		t.byConsumer = map[consumerName]*workerActivity{}
	}
	t.byConsumer[id] = a
}

// Claiming notes that a worker asks for records. Call done with the engine's error: a refused claim is no sign of life.
func (w *Watcher) Claiming(topic, consumer string) (done func(error)) {
	id, began := consumerName{topic, consumer}, new(w.config.Now())
	w.workers.withActivity(id, func(a *workerActivity) {
		if a.claims == nil {
			a.claims = map[*time.Time]struct{}{}
		}
		a.claims[began] = struct{}{}
	})
	return func(err error) {
		w.workers.withActivity(id, func(a *workerActivity) {
			if delete(a.claims, began); err == nil {
				a.markSeen(*began)
				a.markSeen(w.config.Now())
			}
		})
	}
}

// updateLastSeen takes in a look, which may have seen a worker in the consumer's leases. It returns the first and the last sign of life.
func (t *workerTracker) updateLastSeen(id consumerName, now time.Time, workerActive bool) (first, last time.Time) {
	t.withActivity(id, func(a *workerActivity) {
		if workerActive || a.countIdleWorkers(now) > 0 {
			a.markSeen(now)
		}
		first, last = a.firstSeen, a.lastSeen
	})
	return first, last
}

func (t *workerTracker) forgetConsumer(id consumerName) {
	t.withActivity(id, func(a *workerActivity) { *a = workerActivity{claims: a.claims} })
}

// pruneDeletedConsumers forgets the consumers that a complete look has not found.
func (t *workerTracker) pruneDeletedConsumers(sc *scan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byConsumer, func(id consumerName, a *workerActivity) bool {
		return !sc.found[id] && len(a.claims) == 0 && a.lastSeen.Before(sc.now) // a later claim may have created it
	})
}

func latest(first time.Time, others ...time.Time) time.Time {
	for _, t := range others {
		if t.After(first) {
			first = t
		}
	}
	return first
}
