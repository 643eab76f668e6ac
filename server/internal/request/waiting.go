package request

import (
	"context"
	"slices"
	"sync"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/fair"
)

// slotsPerCaller is how many requests of one caller the server works on at once. That is enough for all processors,
// and little enough that others hardly wait for a processor or for memory. Without access control there is no limit.
const slotsPerCaller = 8

// hasSlot reports whether the request holds a slot.
func (x *Exchange) hasSlot() bool { return x.slot != fair.Pass{} }

// takeSlot waits for one of the caller's slots. The request keeps it until releaseSlot, or until its answer begins.
func (x *Exchange) takeSlot(ctx context.Context) error { return x.enter(ctx, x.pipeline.slots) }

// BeginSearch waits for a slot in which the request reads one page and matches its records. Call end before anything
// is written to the client, who may be slow.
//
// Searches have slots of their own, so that their caller's other requests do not wait behind them. Unlike the others,
// these are also limited without access control, because a search keeps a processor busy for much longer than a read.
func (x *Exchange) BeginSearch(ctx context.Context) (end func(), err error) {
	x.releaseSlot()
	return x.releaseSlot, x.enter(ctx, x.pipeline.searches)
}

// enter waits for one of the caller's slots at a gate.
func (x *Exchange) enter(ctx context.Context, gate *fair.Gate) (err error) {
	if x.Caller == nil {
		return nil
	}
	p := x.pipeline
	if slot, free := gate.TryEnter(x.Caller.Name, 1); free {
		x.slot = slot
		return nil
	}
	switch { // others need the memory for their reads
	case x.kept == 0:
		x.dropRecords() // an earlier read only looked for the start
	case p.Answers.Scarce():
		return problem.Overloaded(p.Answers.full) // the answer has some records already
	}
	defer p.waiting.enter(x)() //nolint:revive // only the function that it returns is deferred
	if x.slot, err = gate.Enter(ctx, x.Caller.Name, 1); err != nil {
		return Gone(access.Err(ctx))
	}
	fair.GiveWay() // otherwise it runs at once, before requests of others that have waited longer
	return nil
}

func (x *Exchange) releaseSlot() {
	x.slot.Leave()
	x.slot = fair.Pass{}
}

// waitList has the requests that may wait for ever: long polls, event streams and those without a slot. They are
// the ones to end when connections run out.
type waitList struct {
	mu      sync.Mutex
	callers map[string][]*Exchange // by the caller's name, the oldest first
}

// enter adds a request. Call leave when it no longer waits.
func (w *waitList) enter(x *Exchange) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := x.Caller.Name
	w.callers[name] = append(w.callers[name], x)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		at := slices.Index(w.callers[name], x)
		if w.callers[name] = slices.Delete(w.callers[name], at, at+1); len(w.callers[name]) == 0 {
			delete(w.callers, name)
		}
	}
}

// Waiting returns the number of requests that wait for records or for a slot.
func (p *Pipeline) Waiting() int {
	p.waiting.mu.Lock()
	defer p.waiting.mu.Unlock()
	all, _ := p.waiting.count()
	return all
}

// count returns the number of all requests, and those of the caller that has the most. w.mu must be held.
func (w *waitList) count() (all int, most []*Exchange) {
	for _, of := range w.callers {
		if all += len(of); len(of) > len(most) {
			most = of
		}
	}
	return all, most
}

// makeRoom ends the oldest request of the caller with the most, and reports whether it did. It does so only while at
// least a quarter of the connections wait, so that a flood of new connections cannot end everybody's.
func (w *waitList) makeRoom(connections int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	all, most := w.count()
	return all >= connections/4 && endFirst(most)
}

// endIdle ends the oldest idle request of a caller, and reports whether there was one. Those that are sending are
// spared: over a slow line, they would never get their records through.
func (w *waitList) endIdle(caller string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	of := w.callers[caller]
	at := slices.IndexFunc(of, func(x *Exchange) bool { return x.idle.Load() })
	return at >= 0 && endFirst(of[at:])
}

func endFirst(of []*Exchange) bool {
	if len(of) == 0 {
		return false
	}
	first := of[0]
	first.cutOff()
	first.unbind()               // net/http does not end the context if the client has already sent more requests
	of[copy(of, of[1:])] = first // to the end, because it does not end at once
	return true
}
