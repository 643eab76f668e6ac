package consumer

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/window"
)

const (
	// poolTurn is how long a worker with Concurrency stays busy with a partition while there is other work.
	poolTurn = 10 * time.Second
	// shortestDrain is the least time for which a partition that is to be returned waits for its calls.
	shortestDrain = time.Second
)

// pool is the style of a worker with Concurrency. Each partition is [held] with a window, and each call of the handler has a
// place.
type pool struct {
	*worker
	handle handler
	held   []*held
	rotor  int // the index of the partition that gets the next place

	free     int       // places
	retrying int       // places that retries have
	lastFree time.Time // when a place last was free
	// running has the calls under way, also those of leases that have ended, and for each the records that wait for it.
	running   map[callKey][]func()
	durations []time.Duration // of the last calls

	lastClaim time.Time
}

// callKey is what two calls at once must not share: a partition's record key, or the offset of a record without one.
type callKey struct {
	partition int
	key       string
	offset    int64
}

func keyOf(partition int, r *producer.Stored) callKey {
	if r.Key == nil {
		return callKey{partition: partition, offset: r.Offset}
	}
	return callKey{partition: partition, key: string(r.Key), offset: -1}
}

func newPool(w *worker, handle handler) *pool {
	return &pool{worker: w, handle: handle, free: w.Concurrency, running: map[callKey][]func(){}}
}

func (p *pool) inCall() bool { return len(p.running) > 0 }

func (p *pool) take(l *lease, first *page) {
	h := &held{
		pool: p, lease: l, window: window.OfRuns(first.from, l.stored.done, cmp.Or(p.server.maxDoneRanges, offsets.MaxRanges)),
		end: math.MaxInt64, began: map[int64]time.Time{}, failures: map[int64]int{}, turnBegan: first.arrived,
	}
	l.progress = func() progress {
		next, done := h.window.Progress()
		return progress{next, done}
	}
	h.pages.add(first)
	p.held = append(p.held, h)
}

func (p *pool) advance() {
	for _, h := range p.held {
		h.pages.expire(p.now)
		h.fill()
		h.startTaken()
	}
	p.held = slices.DeleteFunc(p.held, func(h *held) bool { return h.lease.ended })
	if p.free > 0 {
		p.lastFree = p.now
	}
	for passed := 0; p.free > 0 && passed < len(p.held); passed++ {
		if p.rotor = (p.rotor + 1) % len(p.held); p.held[p.rotor].takePlace() {
			passed = -1
		}
	}
	busy, idle := p.since(p.lastFree) >= busyTime, 0
	for _, h := range p.held {
		switch h.storeLetters(); {
		case h.lease.returning:
		case h.idle():
			idle++
			h.turnBegan, h.drainBegan = p.now, time.Time{}
			h.lease.returning = h.closed || busy || !p.keeps(h.lease, idle)
		case p.since(h.turnBegan) >= poolTurn:
			p.shareOut(h)
		}
		h.readOn()
	}
}

// wantsClaim claims while a place is free. A busy worker also claims once a turn, in case nobody else wants a partition, and
// then goes on while that brings one, so that the others do not each wait for a turn.
func (p *pool) wantsClaim() (limit int, waits bool) {
	working, reading := 0, false
	for _, h := range p.held {
		if !h.idle() {
			working, reading = working+1, reading || h.readsPastRun()
		}
	}
	few := working < p.Concurrency
	free := p.free > 0 && (few || !reading)
	if !free && !(p.gained && few) && p.since(p.lastClaim) < poolTurn {
		return 0, false
	}
	p.lastClaim = p.now
	return pageRecords, free
}

// shareOut returns a partition that has had its turn, if there is other work. For that it drains: it starts nothing more, and
// waits for its calls. That stalls all its keys, so a drain is short, and does not begin while a slow call is under way.
func (p *pool) shareOut(h *held) {
	// The next holder would count attempts anew, and would have to read past the same run again.
	stays := len(h.failures) > 0 || h.readsPastRun()
	otherWork := slices.ContainsFunc(p.held, func(o *held) bool {
		return o != h && !o.idle() && !o.draining() && !o.lease.returning
	})
	switch {
	case h.draining() && (stays || !otherWork || p.since(h.drainBegan) >= p.drainTime()):
		h.turnBegan, h.drainBegan = p.now, time.Time{}
	case stays, !otherWork:
	case h.lease.calls == 0:
		h.lease.returning = true
	case !h.draining() && !h.hasCallOlderThan(p.drainTime()):
		h.drainBegan = p.now
	}
}

// drainTime returns twice the median time of a call, and at least shortestDrain.
func (p *pool) drainTime() time.Duration {
	if len(p.durations) == 0 {
		return shortestDrain
	}
	return max(2*slices.Sorted(slices.Values(p.durations))[len(p.durations)/2], shortestDrain)
}

// call calls the handler with a record that has a place.
func (p *pool) call(ctx context.Context, key callKey, r *producer.Stored, ended func(error)) {
	const remembered = 32
	one, began := []producer.Stored{*r}, p.now
	if p.retries {
		one = copied(one) // a retry and a dead letter need it as it is
	}
	p.running[key] = nil
	p.helpers++
	go func() {
		err := errExited
		defer p.update(func() {
			p.helpers--
			p.durations = append(p.durations[max(len(p.durations)+1-remembered, 0):], time.Since(began))
			for _, wake := range p.running[key] {
				wake()
			}
			delete(p.running, key)
			if errors.Is(err, errExited) {
				p.fail(&p.handlerErr, err)
			}
			ended(err)
		})
		err = p.handle(ctx, one)
	}()
}
