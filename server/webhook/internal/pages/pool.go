package pages

import (
	"context"
	"slices"
	"sync"
)

// A memoryPool is a byte budget that is shared among accounts, such as one per webhook URL. A delivery to an
// unresponsive URL holds its memory until the request times out. To keep it from starving the others, one
// account may use at most half of the pool, and the last quarter is reserved for accounts that hold nothing
// yet.
type memoryPool struct {
	size int64

	mu            sync.Mutex
	used          int64
	usedByAccount map[string]int64
	waiting       []*memoryReservation // reservations that are waiting for memory, oldest first
}

// A memoryReservation is one account's pending or granted request for bytes from a memoryPool.
type memoryReservation struct {
	pool    *memoryPool
	account string
	bytes   int64
	granted chan struct{}
}

func newMemoryPool(size int64) *memoryPool {
	return &memoryPool{size: max(size, 2), usedByAccount: map[string]int64{}}
}

// newReservation returns a reservation that is not granted yet. It caps the size at half of the pool, which is
// the limit per account, because a larger reservation could never be granted.
func (p *memoryPool) newReservation(account string, bytes int64) *memoryReservation {
	return &memoryReservation{pool: p, account: account, bytes: min(bytes, p.size/2)}
}

// tryGrantLocked charges a reservation to the pool if it fits within the limits, and reports whether it did.
// The caller must hold p.mu.
func (p *memoryPool) tryGrantLocked(r *memoryReservation) bool {
	own := p.usedByAccount[r.account]
	limit := p.size
	if own > 0 {
		limit -= p.size / 4
	}
	if own+r.bytes > p.size/2 || p.used+r.bytes > limit {
		return false
	}

	p.used += r.bytes
	p.usedByAccount[r.account] += r.bytes
	return true
}

// tryReserve reserves bytes without blocking. It fails if the memory is not available, or if earlier
// reservations of the same account are still waiting.
func (p *memoryPool) tryReserve(account string, bytes int64) (_ *memoryReservation, ok bool) {
	r := p.newReservation(account, bytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	accountIsWaiting := slices.ContainsFunc(p.waiting, func(w *memoryReservation) bool { return w.account == account })
	if accountIsWaiting || !p.tryGrantLocked(r) {
		return nil, false
	}
	return r, true
}

// reserve blocks until it has reserved bytes for the account, or until ctx ends. The caller must release the
// reservation.
func (p *memoryPool) reserve(ctx context.Context, account string, bytes int64) (*memoryReservation, error) {
	r := p.newReservation(account, bytes)
	r.granted = make(chan struct{})
	p.mu.Lock()
	p.waiting = append(p.waiting, r)
	p.grantWaitersLocked()
	p.mu.Unlock()

	select {
	case <-r.granted:
		return r, nil
	case <-ctx.Done():
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiting, r); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
	} else {
		p.releaseLocked(r, r.bytes)
	}
	p.grantWaitersLocked()
	return nil, ctx.Err()
}

// release returns all bytes of a granted reservation to the pool. It does nothing if r is nil.
func (r *memoryReservation) release() { r.shrink(0) }

// shrink reduces a granted reservation to the given size, and returns the excess to the pool. It does nothing
// if r is nil.
func (r *memoryReservation) shrink(to int64) {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.pool.releaseLocked(r, max(0, r.bytes-to))
	r.pool.grantWaitersLocked()
}

func (p *memoryPool) releaseLocked(r *memoryReservation, bytes int64) {
	r.bytes -= bytes
	p.used -= bytes
	p.usedByAccount[r.account] -= bytes
	if p.usedByAccount[r.account] == 0 {
		delete(p.usedByAccount, r.account)
	}
}

// grantWaitersLocked grants the waiting reservations that now fit. Each account is served in FIFO order,
// because its small reservations could otherwise starve a large one forever. The caller must hold p.mu.
func (p *memoryPool) grantWaitersLocked() {
	blocked := map[string]bool{}
	p.waiting = slices.DeleteFunc(p.waiting, func(r *memoryReservation) bool {
		if blocked[r.account] || !p.tryGrantLocked(r) {
			blocked[r.account] = true
			return false
		}
		close(r.granted)
		return true
	})
}
