package consumer

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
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

	// calls go to goroutines that last, because growing a new one's stack takes longer than all else in a quick call.
	calls   chan func()
	callers int

	lastClaim time.Time
	gained    bool // the last claim has brought a partition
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

func runPool(w *worker, handle handler) error {
	p := &pool{worker: w, handle: handle, free: w.Concurrency, running: map[callKey][]func(){}, calls: make(chan func(), w.Concurrency)}
	defer close(p.calls)
	return w.run(p, func() {})
}

func (p *pool) take(l *lease, first *page) {
	h := &held{
		pool: p, lease: l, window: window.OfRuns(first.from, l.stored.done, cmp.Or(p.maxDoneRanges, offsets.MaxRanges)),
		end: math.MaxInt64, began: map[int64]time.Time{}, failures: map[int64]int{}, turnBegan: first.arrived,
	}
	l.progress = func() progress {
		next, done := h.window.Progress()
		return progress{next, done}
	}
	h.pages.add(first)
	p.held, p.gained = append(p.held, h), true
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
	busy, idle := p.free == 0 && p.reached(p.lastFree.Add(busyTime)), 0
	for _, h := range p.held {
		switch h.storeLetters(); {
		case h.lease.returning:
		case h.idle():
			idle++
			h.turnBegan, h.drainBegan = p.now, time.Time{}
			h.lease.returning = h.closed || busy || !p.keeps(h.lease, idle)
		default:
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
	if !free && !(p.gained && few) && !p.reached(p.lastClaim.Add(poolTurn)) {
		return 0, false
	}
	p.lastClaim, p.gained = p.now, false
	return pageRecords, free
}

// shareOut returns a partition that has had its turn, if there is other work. For that it drains: it starts nothing more, and
// waits for its calls. That stalls all its keys, so a drain is short, and does not begin while a slow call is under way.
func (p *pool) shareOut(h *held) {
	draining := !h.drainBegan.IsZero()
	if !draining && !p.reached(h.turnBegan.Add(poolTurn)) {
		return
	}
	// The next holder would count attempts anew, and would have to read past the same run again.
	stays := len(h.failures) > 0 || h.readsPastRun()
	otherWork := h.rival || slices.ContainsFunc(p.held, func(o *held) bool {
		return o != h && !o.idle() && o.drainBegan.IsZero() && !o.lease.returning
	})
	switch {
	case !draining && stays:
	case !draining && !otherWork:
		p.lookForRival(h)
	case !draining && h.hasCallOlderThan(p.drainTime()):
	case draining && (stays || !otherWork || p.reached(h.drainBegan.Add(p.drainTime()))):
		h.turnBegan, h.drainBegan, h.rival = p.now, time.Time{}, false
		p.wake = p.now // to start its records
	case h.lease.calls == 0:
		h.lease.returning = true
	case !draining:
		h.drainBegan = p.now
		p.reached(p.now.Add(p.drainTime()))
	}
}

// drainTime returns twice the median time of a call, and at least shortestDrain.
func (p *pool) drainTime() time.Duration {
	if len(p.durations) == 0 {
		return shortestDrain
	}
	return max(2*slices.Sorted(slices.Values(p.durations))[len(p.durations)/2], shortestDrain)
}

// lookForRival asks whether a partition has records and no holder. If not, or after an error, h gets another turn.
func (p *pool) lookForRival(h *held) {
	h.turnBegan = p.now
	p.spawn(func() func() {
		now, _ := p.client.Consumer(h.lease.reading, p.Topic, p.Name)
		return func() {
			if slices.ContainsFunc(now.Partitions, func(at openapi.ConsumerPosition) bool { return at.Lag > 0 && at.Holder == nil }) {
				h.rival, h.turnBegan = true, time.Time{}
			}
		}
	})
}

// call calls the handler with a record that has a place.
func (p *pool) call(ctx context.Context, key callKey, r *producer.Stored, ended func(error)) {
	const remembered = 32
	one, began := []producer.Stored{*r}, p.now
	if p.retries {
		one = copied(one) // a retry and a dead letter need it as it is
	}
	p.running[key] = nil
	if p.helpers++; p.callers < len(p.running) {
		p.callers++
		go func() {
			for call := range p.calls {
				call()
			}
		}()
	}
	p.calls <- func() {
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
	}
}
