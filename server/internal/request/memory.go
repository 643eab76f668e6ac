package request

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/fair"
)

// Pool limits the memory that requests hold at the same time, for their bodies or for their
// answers. When it is used up, clients that have been slow for longer than slowAfter
// are disconnected, so that a few slow clients cannot block all others.
type Pool struct {
	size      int64  // bytes
	minimum   int64  // each holding counts as at least this many bytes
	full      string // why a request is refused when there is no room
	slowAfter atomic.Int64
	room      *semaphore.Weighted

	held, refused, cutOff atomic.Int64

	mu      sync.Mutex
	waiting map[*Exchange]time.Time // requests that wait for their client, and since when
	found   map[*atomic.Int64]bool  // the recent results of cutOffSlow
	cleared time.Time               // when found was last emptied
}

// checkInterval limits how often cutOffSlow looks for slow clients. There may be very many
// requests to look at.
const checkInterval = 50 * time.Millisecond

// roomWait is how long a request waits for other requests to release memory.
const roomWait = time.Second

func newPool(size, minimum int64, slowAfter time.Duration, full string) *Pool {
	p := &Pool{size: size, minimum: minimum, full: full, room: semaphore.NewWeighted(size), waiting: map[*Exchange]time.Time{}}
	p.SetSlowAfter(slowAfter)
	return p
}

// SetSlowAfter sets how long a client may keep memory from others.
func (p *Pool) SetSlowAfter(d time.Duration) { p.slowAfter.Store(int64(d)) }

// Stats returns the bytes that the pool has and that are held, and how many requests it has refused and cut off.
func (p *Pool) Stats() (size, held, refused, cutOff int64) {
	return p.size, p.held.Load(), p.refused.Load(), p.cutOff.Load()
}

// Scarce reports whether more than half is held. Then no batch may wait for its predecessors: they can
// take as long as their producer likes, and others need room.
func (p *Pool) Scarce() bool { return p.held.Load() > p.size/2 }

// cutOffSlow disconnects the slow clients of one caller, or of all for nil, and reports whether there were any.
func (p *Pool) cutOffSlow(caller *atomic.Int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.cleared) >= checkInterval {
		p.found, p.cleared = map[*atomic.Int64]bool{}, now
	}
	found, searched := p.found[caller]
	if searched {
		return found
	}
	limit := now.Add(-time.Duration(p.slowAfter.Load()))
	for x, since := range p.waiting {
		if since.Before(limit) && (caller == nil || caller == x.body.held.caller.Load() || caller == x.answer.caller.Load()) {
			x.cutOff()
			p.waiting[x] = now // if it sets a new deadline just now, cut it off again later
			p.cutOff.Add(1)
			found = true
		}
	}
	p.found[caller] = found
	return found
}

// usage is how many bytes the requests of one caller hold in each pool.
type usage struct{ bodies, answers atomic.Int64 }

func (p *Pipeline) usageOf(name string) *usage {
	found, ok := p.usage.Load(name)
	if !ok {
		found, _ = p.usage.LoadOrStore(name, new(usage))
	}
	return found.(*usage) //nolint:errcheck,forcetypeassert // nothing else is put there
}

// countMemoryFor makes the request's memory count for a caller, together with that of all tokens of its name.
func (x *Exchange) countMemoryFor(c *access.Caller) {
	u := x.pipeline.usageOf(c.Name)
	x.body.held.caller.Store(&u.bodies)
	x.answer.caller.Store(&u.answers)
	x.body.held.token, x.answer.token = &c.Bodies, &c.Answers
}

// holding is the part of a pool that one request holds. Only the request's goroutine may call its methods.
type holding struct {
	pool    *Pool
	size    int64                        // bytes
	caller  atomic.Pointer[atomic.Int64] // bytes of all requests of the caller; nil: it is not limited
	token   *atomic.Int64                // the same for its token, which limits nothing; may be nil
	waiting bool                         // the request waits for its client

	unverified bool // its caller may hold only a quarter of the pool; see [Exchange.DecodeUnverified]
}

// moveTo makes the holding count for another caller.
func (h *holding) moveTo(caller *atomic.Int64) {
	if before := h.caller.Swap(caller); before != nil {
		before.Add(-h.size)
	}
	caller.Add(h.size)
}

// waitForClient records that the request starts to wait for its client.
func (h *holding) waitForClient(x *Exchange) {
	if h.waiting {
		return
	}
	h.waiting = true
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	h.pool.waiting[x] = time.Now()
}

// resume records that the request no longer waits for its client.
func (h *holding) resume(x *Exchange) {
	if !h.waiting {
		return
	}
	h.waiting = false
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	delete(h.pool.waiting, x)
}

// try grows the holding to at least n bytes if there is room at once.
func (h *holding) try(n int64) bool {
	if n <= h.size {
		return true
	}
	n = max(n, h.pool.minimum)
	if h.overShare(n) || !h.pool.room.TryAcquire(n-h.size) {
		return false
	}
	h.set(n)
	return true
}

// others returns how many bytes the caller's other requests hold.
func (h *holding) others() int64 {
	if all := h.caller.Load(); all != nil {
		return all.Load() - h.size
	}
	return 0
}

// overShare reports whether growing to n bytes would take the reserve from other callers. Without one, a caller could
// fill the pool with requests that wait for a slot, the disk or their client.
func (h *holding) overShare(n int64) bool {
	own := h.others()
	if h.unverified && own > 0 && own+n > h.pool.size/4 {
		return true
	}
	return own > 0 && !fair.HasRoom(h.pool.size, h.pool.held.Load()+n-h.size-1, own) // is there room for its last byte?
}

// mayCutOff says whose slow clients the request may disconnect: only those of its caller if that holds more than
// a quarter of the pool, or anything while it is unverified, and otherwise everybody's, which is nil.
func (h *holding) mayCutOff() *atomic.Int64 {
	if own := h.others(); own > h.pool.size/4 || own > 0 && h.unverified {
		return h.caller.Load()
	}
	return nil
}

// keepCuttingOff calls cutOffSlow again and again until ctx ends, because more clients become slow.
func (p *Pool) keepCuttingOff(ctx context.Context, caller *atomic.Int64) {
	time.AfterFunc(roomWait/4, func() {
		if ctx.Err() == nil {
			p.cutOffSlow(caller)
			p.keepCuttingOff(ctx, caller)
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
	n = max(n, h.pool.minimum)
	// A webhook within its share waits as well: it may never come again, and bodies that were cut off for it are about to go.
	if h.pool.cutOffSlow(h.mayCutOff()) || wait || h.unverified && !h.overShare(n) {
		most, pause := roomWait, checkInterval
		if wait { // few do that at once, because they have a slot
			most, pause = most+time.Duration(h.pool.slowAfter.Load()), checkInterval/10
		}
		soon, cancel := context.WithTimeout(ctx, most)
		defer cancel()
		// Poll instead of queuing: Acquire would take the reserve, and keep smaller requests waiting behind it.
		for (h.overShare(n) || !wait && n-h.size > max(h.pool.size/8, h.pool.size-h.pool.held.Load())) && soon.Err() == nil {
			if h.overShare(n) {
				h.pool.cutOffSlow(h.mayCutOff())
			} else {
				h.pool.cutOffSlow(h.caller.Load())
			}
			time.Sleep(pause)
		}
		if wait {
			h.pool.keepCuttingOff(soon, h.mayCutOff())
		}
		if h.pool.room.Acquire(soon, n-h.size) == nil {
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
	if h.try(min(int64(n), h.pool.size/4*3)) {
		return nil
	}
	h.pool.cutOffSlow(h.mayCutOff())
	return h.refuse()
}

// refuse returns the error for a request that finds no room.
func (h *holding) refuse() error {
	h.pool.refused.Add(1)
	return problem.Overloaded(h.pool.full)
}

// shrink reduces the holding to n bytes, but not below the pool's minimum.
func (h *holding) shrink(n int64) {
	h.release(max(n, h.pool.minimum))
}

// release reduces the holding to n bytes.
func (h *holding) release(n int64) {
	if h.size > n {
		h.pool.room.Release(h.size - n)
		h.set(n)
	}
}

func (h *holding) set(n int64) {
	h.pool.held.Add(n - h.size)
	if all := h.caller.Load(); all != nil {
		all.Add(n - h.size)
	}
	if h.token != nil {
		h.token.Add(n - h.size)
	}
	h.size = n
}
