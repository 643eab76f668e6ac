package producer

import (
	"context"
	"sync"
	"time"
)

const (
	// maxSlotHold limits how long appends wait for the previous request. Without a limit, a distant server would add a
	// round trip to their latency, and a stalled request would delay them all.
	maxSlotHold = 5 * time.Millisecond

	maxSharedRequestBytes = 128 << 10
)

// An appendSlot decides which keyed appends share a request. An append that finds the slot free takes it, and goes
// alone at once. The others wait, and take it together.
//
// A group holds the slot until its callers have woken up, so that their next appends can go together too, but for
// maxSlotHold at most.
type appendSlot struct {
	// send makes the request of a group, and sets the result of each append. ctx ends when no caller waits any more.
	send func(ctx context.Context, appends []*keyedAppend)

	mu      sync.Mutex
	holder  *appendGroup // nil if the slot is free
	waiting []*keyedAppend
	timer   *time.Timer // ends the holder's turn; nil if no append waits for that
}

// An appendGroup is the appends that have taken the slot together.
type appendGroup struct {
	callers   int // how many have not left yet
	holdUntil time.Time
	cancel    context.CancelFunc // ends the shared request; nil for an append that goes alone
}

// takeIfFree gives the slot to a, unless another group holds it. If it does, leave must follow.
func (s *appendSlot) takeIfFree(a *keyedAppend) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeIfFreeLocked(a)
}

func (s *appendSlot) takeIfFreeLocked(a *keyedAppend) bool {
	isHeld := s.holder != nil && (len(s.waiting) > 0 || time.Now().Before(s.holder.holdUntil))
	if !isHeld {
		s.occupy(a)
	}
	return !isHeld
}

// join puts a into the next group, and returns a channel that is closed when a has a result or must go alone. It
// returns nil if the slot has become free, and a has taken it. In both cases, leave must follow.
func (s *appendSlot) join(ctx context.Context, a *keyedAppend) <-chan struct{} {
	a.ctx, a.done = ctx, make(chan struct{})

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.takeIfFreeLocked(a) {
		return nil
	}

	s.waiting = append(s.waiting, a)
	s.limitTurn()
	return a.done
}

// leave notes that a's caller no longer waits. It reports whether a was part of a shared request. An append that has
// no group yet gets none, because its context has ended.
func (s *appendSlot) leave(a *keyedAppend) (wasShared bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	g := a.group
	if g == nil {
		return false
	}
	a.group = nil

	wasShared = g.cancel != nil
	if g.callers--; g.callers > 0 {
		return wasShared
	}
	if wasShared {
		g.cancel()
	}

	if len(s.waiting) == 0 {
		s.endTurn(g)
	} else {
		// Until the goroutine starts, this caller's next append can still join. Otherwise two callers would take turns,
		// and never share a request.
		go s.lockAndEndTurn(g)
	}
	return wasShared
}

func (s *appendSlot) occupy(appends ...*keyedAppend) {
	s.holder = &appendGroup{callers: len(appends), holdUntil: time.Now().Add(maxSlotHold)}
	for _, a := range appends {
		a.group = s.holder
	}
}

// limitTurn starts the timer if appends are waiting. A lone caller never pays for one.
func (s *appendSlot) limitTurn() {
	if s.timer != nil || len(s.waiting) == 0 {
		return
	}

	g := s.holder
	s.timer = time.AfterFunc(time.Until(g.holdUntil), func() { s.lockAndEndTurn(g) })
}

func (s *appendSlot) lockAndEndTurn(g *appendGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endTurn(g)
}

// endTurn passes the slot on to the waiting appends, if g still holds it.
func (s *appendSlot) endTurn(g *appendGroup) {
	if s.holder != g {
		return
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.holder, s.timer = nil, nil

	appends := s.takeWaiting()
	if len(appends) == 0 {
		return
	}
	s.occupy(appends...)
	s.limitTurn()

	if len(appends) == 1 {
		close(appends[0].done)
		return
	}

	// The request has the values of its first append's context, such as a trace. Neither that caller nor Close may cut
	// it off.
	ctx, cancel := context.WithCancel(context.WithoutCancel(appends[0].ctx))
	s.holder.cancel = cancel
	go func() {
		s.send(ctx, appends)
		for _, a := range appends {
			close(a.done)
		}
	}()
}

// takeWaiting removes as many waiting appends as fit into a request. It drops those whose contexts have ended.
func (s *appendSlot) takeWaiting() []*keyedAppend {
	taken := make([]*keyedAppend, 0, min(len(s.waiting), maxCombinedBatches))
	for size := 0; len(s.waiting) > 0 && len(taken) < maxCombinedBatches && size < maxSharedRequestBytes; {
		a := s.waiting[0]
		s.waiting[0], s.waiting = nil, s.waiting[1:]
		if a.ctx.Err() == nil {
			taken, size = append(taken, a), size+a.itemBytes()
		}
	}
	return taken
}
