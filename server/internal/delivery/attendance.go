package delivery

import (
	"maps"
	"sync"
	"time"
)

// admittedAfter is how long a claim is under way before it counts as a waiting worker. The engine tells only at the end
// whether it has admitted a claim, but it refuses sooner than this.
const admittedAfter = 250 * time.Millisecond

// attendance knows which consumers have had workers at this server. The zero value is ready, and safe for concurrent use.
type attendance struct {
	mu sync.Mutex
	of map[consumerName]*presence
}

// presence is what this server has seen of one consumer's workers.
type presence struct {
	first, last time.Time               // signs of life; zero: none
	claims      map[*time.Time]struct{} // the beginnings of those under way
}

func (p *presence) seenAt(t time.Time) {
	if p.first.IsZero() {
		p.first = t
	}
	p.last = latest(p.last, t)
}

// idle returns the number of claims that wait for records.
func (p *presence) idle(now time.Time) (n int) {
	for began := range p.claims {
		if now.Sub(*began) >= admittedAfter {
			n++
		}
	}
	return n
}

// with runs f on a consumer's presence. It keeps only one that knows something: refused claims can name any number of consumers.
func (a *attendance) with(id consumerName, f func(*presence)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.of[id]
	if p == nil {
		p = &presence{}
	}
	if f(p); p.last.IsZero() && len(p.claims) == 0 {
		delete(a.of, id)
		return
	}
	if a.of == nil {
		a.of = map[consumerName]*presence{}
	}
	a.of[id] = p
}

// Claiming notes that a worker asks for records. Call done with the engine's error: a refused claim is no sign of life.
func (w *Watcher) Claiming(topic, consumer string) (done func(error)) {
	id, began := consumerName{topic, consumer}, new(w.config.Now())
	w.attendance.with(id, func(p *presence) {
		if p.claims == nil {
			p.claims = map[*time.Time]struct{}{}
		}
		p.claims[began] = struct{}{}
	})
	return func(err error) {
		w.attendance.with(id, func(p *presence) {
			if delete(p.claims, began); err == nil {
				p.seenAt(*began)
				p.seenAt(w.config.Now())
			}
		})
	}
}

// note takes in a look, which may have seen a worker in the consumer's leases. It returns the first and the last sign of life.
func (a *attendance) note(id consumerName, now time.Time, atWork bool) (first, last time.Time) {
	a.with(id, func(p *presence) {
		if atWork || p.idle(now) > 0 {
			p.seenAt(now)
		}
		first, last = p.first, p.last
	})
	return first, last
}

func (a *attendance) forget(id consumerName) {
	a.with(id, func(p *presence) { *p = presence{claims: p.claims} })
}

// forgetOthers forgets the consumers that a complete look has not found.
func (a *attendance) forgetOthers(l *look) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.of, func(id consumerName, p *presence) bool {
		return !l.found[id] && len(p.claims) == 0 && p.last.Before(l.now) // a later claim may have created it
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
