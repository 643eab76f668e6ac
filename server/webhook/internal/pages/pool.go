package pages

import (
	"context"
	"slices"
	"sync"
)

// memoryPool is memory that accounts share. A target that hangs keeps its pages until the timeout, so one account may have only
// half of the pool, and the last quarter is for accounts that have nothing yet.
type memoryPool struct {
	size int64

	mu            sync.Mutex
	used          int64
	usedByAccount map[string]int64
	waiting       []*memoryReservation // oldest first
}

// memoryReservation is an account's wish for some bytes.
type memoryReservation struct {
	pool    *memoryPool
	account string
	bytes   int64
	granted chan struct{}
}

func newMemoryPool(size int64) *memoryPool {
	return &memoryPool{size: max(size, 2), usedByAccount: map[string]int64{}}
}

// newReservation counts a page as half of the pool at most, because a larger one could never be read.
func (p *memoryPool) newReservation(account string, bytes int64) *memoryReservation {
	return &memoryReservation{pool: p, account: account, bytes: min(bytes, p.size/2)}
}

// tryGrantLocked takes a request's bytes if they fit, and reports whether they do. The caller holds mu.
func (p *memoryPool) tryGrantLocked(r *memoryReservation) bool {
	own, limit := p.usedByAccount[r.account], p.size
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

// tryReserve takes some bytes until they are released, unless it would have to wait or to go before the account's earlier requests.
func (p *memoryPool) tryReserve(account string, bytes int64) (_ *memoryReservation, ok bool) {
	r := p.newReservation(account, bytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(p.waiting, func(w *memoryReservation) bool { return w.account == account }) || !p.tryGrantLocked(r) {
		return nil, false
	}
	return r, true
}

// reserve waits for some bytes, and has them until they are released.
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

// release gives the bytes of a granted request back. The request may be nil.
func (r *memoryReservation) release() { r.shrink(0) }

// shrink is like release, but keeps some of the bytes.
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

// grantWaitersLocked grants the waiting requests that fit. Those of one account keep their order, or its small pages could keep a large
// one waiting for ever. The caller holds mu.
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
