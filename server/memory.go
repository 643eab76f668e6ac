package server

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/store"
)

// memory limits the memory that requests hold at the same time, for their bodies or for the
// answers of reads. When it is used up, clients that have been slow for longer than slowAfter
// are disconnected, so that a few slow clients cannot block all others.
type memory struct {
	size      int64  // bytes
	share     int64  // each holding counts as at least this many bytes
	full      string // why a request is refused when there is no room
	slowAfter atomic.Int64
	room      *semaphore.Weighted

	held, refused, cutOff atomic.Int64

	mu      sync.Mutex
	waiting map[*exchange]time.Time // requests that wait for their client, and since when
	found   map[*atomic.Int64]bool  // the recent results of makeRoom
	cleared time.Time               // when found was last emptied
}

// checkInterval limits how often makeRoom looks for slow clients. There may be very many
// requests to look at.
const checkInterval = 50 * time.Millisecond

// roomWait is how long a request waits for other requests to release memory.
const roomWait = time.Second

func newMemory(size, share int64, slowAfter time.Duration, full string) *memory {
	m := &memory{size: size, share: share, full: full, room: semaphore.NewWeighted(size), waiting: map[*exchange]time.Time{}}
	m.slowAfter.Store(int64(slowAfter))
	return m
}

// scarce reports whether more than half is held. Then no batch may wait for its predecessors: they can
// take as long as their producer likes, and others need room.
func (m *memory) scarce() bool { return m.held.Load() > m.size/2 }

// makeRoom disconnects the slow clients of one caller, or of all for nil, and reports whether there were any.
func (m *memory) makeRoom(caller *atomic.Int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.Sub(m.cleared) >= checkInterval {
		m.found, m.cleared = map[*atomic.Int64]bool{}, now
	}
	found, searched := m.found[caller]
	if searched {
		return found
	}
	limit := now.Add(-time.Duration(m.slowAfter.Load()))
	for x, since := range m.waiting {
		if since.Before(limit) && (caller == nil || caller == x.body.held.all.Load() || caller == x.answer.all.Load()) {
			x.cutOff()
			m.waiting[x] = now // if it sets a new deadline just now, cut it off again later
			m.cutOff.Add(1)
			found = true
		}
	}
	m.found[caller] = found
	return found
}

// holding is the part of a memory that one request holds. The zero value counts nothing. Only
// the request's goroutine may call its methods.
type holding struct {
	of      *memory
	size    int64                        // bytes
	all     atomic.Pointer[atomic.Int64] // bytes of all requests of the caller; nil: it is not limited
	waiting bool                         // the request waits for its client
}

// waitForClient records that the request starts to wait for its client.
func (h *holding) waitForClient(x *exchange) {
	if h.waiting {
		return
	}
	h.waiting = true
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	h.of.waiting[x] = time.Now()
}

// resume records that the request no longer waits for its client.
func (h *holding) resume(x *exchange) {
	if !h.waiting {
		return
	}
	h.waiting = false
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	delete(h.of.waiting, x)
}

// try grows the holding to at least n bytes if there is room at once.
func (h *holding) try(n int64) bool {
	if h.of == nil || n <= h.size {
		return true
	}
	n = max(n, h.of.share)
	if h.greedy(n) || !h.of.room.TryAcquire(n-h.size) {
		return false
	}
	h.set(n)
	return true
}

// greedy reports whether the caller must leave the last eighth of the memory to others, because its other requests
// hold a quarter already. Otherwise one caller could fill it with requests that wait for their turn, the disk or their client.
func (h *holding) greedy(n int64) bool {
	return h.beyondShare() != nil && h.of.held.Load()+n-h.size > h.of.size/8*7
}

// beyondShare returns the caller if its other requests hold more than a quarter, or else nil. It may then disconnect
// only its own slow clients.
func (h *holding) beyondShare() *atomic.Int64 {
	if all := h.all.Load(); all != nil && all.Load()-h.size > h.of.size/4 {
		return all
	}
	return nil
}

// keepMakingRoom calls makeRoom again and again until ctx ends, because more clients become slow.
func (m *memory) keepMakingRoom(ctx context.Context, caller *atomic.Int64) {
	time.AfterFunc(roomWait/4, func() {
		if ctx.Err() == nil {
			m.makeRoom(caller)
			m.keepMakingRoom(ctx, caller)
		}
	})
}

// grow grows the holding to at least n bytes. If there is no room, it disconnects slow clients
// and waits up to roomWait. If there are no slow clients, it waits only if wait is set, until those
// who have the memory now count as slow. It fails as overloaded.
func (h *holding) grow(ctx context.Context, n int64, wait bool) error {
	if h.try(n) {
		return nil
	}
	n = max(n, h.of.share)
	if h.of.makeRoom(h.beyondShare()) || wait {
		most, pause := roomWait, checkInterval
		if wait { // few do that at once, because they have a turn
			most, pause = most+time.Duration(h.of.slowAfter.Load()), checkInterval/10
		}
		soon, cancel := context.WithTimeout(ctx, most)
		defer cancel()
		// Acquire would take what is left for others, and while it waits, they get nothing either.
		for (h.greedy(n) || !wait && n-h.size > max(h.of.size/8, h.of.size-h.of.held.Load())) && soon.Err() == nil {
			h.of.makeRoom(h.all.Load())
			time.Sleep(pause)
		}
		if wait {
			h.of.keepMakingRoom(soon, h.beyondShare())
		}
		if h.of.room.Acquire(soon, n-h.size) == nil {
			h.set(n)
			return nil
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return h.refuse()
}

// cover counts an answer of n bytes that exists already. It does not wait, because the answer would stay in memory
// uncounted. The largest ones count as three quarters of the memory, so that one at a time can be sent.
func (h *holding) cover(n int) error {
	if h.of == nil || h.try(min(int64(n), h.of.size/4*3)) {
		return nil
	}
	h.of.makeRoom(h.beyondShare())
	return h.refuse()
}

// refuse returns the error for a request that finds no room.
func (h *holding) refuse() error {
	h.of.refused.Add(1)
	return overloaded(h.of.full)
}

// shrink reduces the holding to n bytes, but not below the share.
func (h *holding) shrink(n int64) {
	if h.of != nil {
		h.release(max(n, h.of.share))
	}
}

// release reduces the holding to n bytes.
func (h *holding) release(n int64) {
	if h.size > n {
		h.of.room.Release(h.size - n)
		h.set(n)
	}
}

func (h *holding) set(n int64) {
	h.of.held.Add(n - h.size)
	if all := h.all.Load(); all != nil {
		all.Add(n - h.size)
	}
	h.size = n
}

func overloaded(detail string) *problem {
	return &problem{code: string(store.CodeOverloaded), detail: detail}
}

// waiting contains the requests that may take forever: long polls and event streams.
type waiting struct {
	mu      sync.Mutex
	callers map[string][]*waiter // by the caller's name, the oldest first
}

// waiter is a request that waits. end ends its context. net/http does not if the client has already sent more requests.
type waiter struct {
	*exchange
	end func()
}

// enter adds a request. Call leave when it has ended.
func (w *waiting) enter(x *exchange, end func()) (leave func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name, own := x.caller.Name, &waiter{x, end}
	w.callers[name] = append(w.callers[name], own)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		at := slices.Index(w.callers[name], own)
		if w.callers[name] = slices.Delete(w.callers[name], at, at+1); len(w.callers[name]) == 0 {
			delete(w.callers, name)
		}
	}
}

// makeRoom disconnects the oldest request of the caller with the most requests, if at least a quarter
// of the connections wait. So a flood of new connections cannot disconnect everybody who waits. It
// reports whether it did.
func (w *waiting) makeRoom(connections int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	var most []*waiter
	all := 0
	for _, of := range w.callers {
		if all += len(of); len(of) > len(most) {
			most = of
		}
	}
	if all < connections/4 {
		return false
	}
	return endOldest(most)
}

// giveTurn disconnects the oldest idle request of a caller, so that another one can take its place. It reports whether
// there was one. The others end by themselves: over a slow line, they would never get their records if they were cut off.
func (w *waiting) giveTurn(caller string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	of := w.callers[caller]
	at := slices.IndexFunc(of, func(x *waiter) bool { return x.idle.Load() })
	return at >= 0 && endOldest(of[at:])
}

func endOldest(of []*waiter) bool {
	if len(of) == 0 {
		return false
	}
	first := of[0]
	first.cutOff()
	first.end()
	of[copy(of, of[1:])] = first // to the end, because it does not end at once
	return true
}
