package pages

import (
	"context"
	"slices"
	"sync"
)

// pool is memory that accounts share. A target that hangs keeps its pages until the timeout, so one account may have only
// half of the pool, and the last quarter is for accounts that have nothing yet.
type pool struct {
	size int64

	mu      sync.Mutex
	taken   int64
	by      map[string]int64
	waiting []*request // oldest first
}

// request is an account's wish for some bytes.
type request struct {
	pool    *pool
	account string
	bytes   int64
	granted chan struct{}
}

func newPool(size int64) *pool { return &pool{size: max(size, 2), by: map[string]int64{}} }

// newRequest counts a page as half of the pool at most, because a larger one could never be read.
func (p *pool) newRequest(account string, bytes int64) *request {
	return &request{pool: p, account: account, bytes: min(bytes, p.size/2)}
}

// grant takes a request's bytes if they fit, and reports whether they do. The caller holds mu.
func (p *pool) grant(r *request) bool {
	own, room := p.by[r.account], p.size
	if own > 0 {
		room -= p.size / 4
	}
	if own+r.bytes > p.size/2 || p.taken+r.bytes > room {
		return false
	}
	p.taken += r.bytes
	p.by[r.account] += r.bytes
	return true
}

// tryTake takes some bytes until they are released, unless it would have to wait or to go before the account's earlier requests.
func (p *pool) tryTake(account string, bytes int64) (_ *request, ok bool) {
	r := p.newRequest(account, bytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(p.waiting, func(w *request) bool { return w.account == account }) || !p.grant(r) {
		return nil, false
	}
	return r, true
}

// take waits for some bytes, and has them until they are released.
func (p *pool) take(ctx context.Context, account string, bytes int64) (*request, error) {
	r := p.newRequest(account, bytes)
	r.granted = make(chan struct{})
	p.mu.Lock()
	p.waiting = append(p.waiting, r)
	p.serve()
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
		p.giveBack(r, r.bytes)
	}
	p.serve()
	return nil, ctx.Err()
}

// release gives the bytes of a granted request back. The request may be nil.
func (r *request) release() { r.shrink(0) }

// shrink is like release, but keeps some of the bytes.
func (r *request) shrink(to int64) {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.pool.giveBack(r, max(0, r.bytes-to))
	r.pool.serve()
}

func (p *pool) giveBack(r *request, bytes int64) {
	r.bytes -= bytes
	p.taken -= bytes
	p.by[r.account] -= bytes
	if p.by[r.account] == 0 {
		delete(p.by, r.account)
	}
}

// serve grants the waiting requests that fit. Those of one account keep their order, or its small pages could keep a large
// one waiting for ever. The caller holds mu.
func (p *pool) serve() {
	blocked := map[string]bool{}
	p.waiting = slices.DeleteFunc(p.waiting, func(r *request) bool {
		if blocked[r.account] || !p.grant(r) {
			blocked[r.account] = true
			return false
		}
		close(r.granted)
		return true
	})
}
