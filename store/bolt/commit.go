package bolt

import (
	"context"
	"errors"
	"runtime"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/store"
)

// An append passes through this file from top to bottom. Commit queues it. The committer gathers the
// waiting requests into a group and decides each of them. The group is written to the journal in one
// step. Only then is it applied, which makes it visible, and answered.

// Commit stores a unit; see [store.Engine].
func (s *Store) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	r := &request{ctx: ctx, unit: u, done: make(chan struct{})}
	err := s.admit(r)
	if err == nil && r.key != nil {
		err = s.searchKey(r.key)
	}
	if err == nil {
		err = s.submit(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	return r.acks, nil
}

// request waits for the committer: a unit, or a function for everything else.
type request struct {
	ctx  context.Context //nolint:containedctx // the caller's, who may give up while waiting
	err  error
	done chan struct{} // closed when err is set or acks are durable

	// fn adds changes of the store to the group. It is nil for a unit.
	fn func(g *group) error

	unit  store.Unit // of a function only the principal and the caller
	parts []appendPart
	acks  []store.Ack
	bytes int64       // of the batches
	rows  int64       // appends and positions that it writes
	key   *keyRequest // nil without a key
}

// finish tells the caller that the outcome of the request is durable, or why it is not. A retry is
// acknowledged either way if an earlier group stored the original.
func (r *request) finish(err error) {
	stored := len(r.acks) > 0
	for i := range r.acks {
		a := &r.acks[i]
		stored = stored && a.Duplicate && a.Partition == nil && a.BaseOffset >= 0 && a.LastOffset < r.parts[i].p.next()
	}
	if err != nil && !stored { // the outcome may depend on changes that were not written
		r.err = err
	}
	close(r.done)
}

// control has the committer run fn in a group of its own. So fn sees the state of the store without any
// planned changes. If ctx ends first, fn may still run.
func (s *Store) control(ctx context.Context, fn func(g *group) error) error {
	return s.submit(ctx, &request{ctx: ctx, unit: *store.Behalf(ctx), fn: fn, done: make(chan struct{})})
}

const (
	// Limits of a group. They let half of the clients send while the requests of the other half are
	// written.
	groupRequests = 2048
	groupBytes    = 4 << 20
	groupRecords  = 16 << 10 // a new consumer has one for each partition
	// mostSlow is how many slow requests may be queued, and mostSlowEach how many of one principal.
	// Appends wait behind all of them.
	mostSlow     = 4
	mostSlowEach = 2
	// The work of a unit is counted in bytes: those of its batches, and rowWork for each append and position that it
	// writes. A unit with more than slowWork is slow.
	rowWork  = 4 << 10
	slowWork = 512 << 10
	// mostWorkEach is how much work one principal may have queued in requests that are not slow: one group
	// while another is written.
	mostWorkEach = 2 * groupBytes
)

// submit queues a request and waits for its answer. If ctx ends first, the request may still be carried
// out.
func (s *Store) submit(ctx context.Context, r *request) error {
	t, err := s.takeTurn(ctx, r)
	if err == nil {
		err = r.unit.StillMay()
	}
	if err == nil {
		err = s.enqueue(r)
	}
	if err != nil {
		t.end()
		return err
	}
	select {
	case <-r.done:
		t.end()
		return r.err
	case <-ctx.Done():
		go t.endAfter(r.done) // or a caller could fill the queue by hanging up
		return ctx.Err()
	}
}

// turn is what a request holds while it is queued.
type turn struct {
	own, slow *semaphore.Weighted // nil: not held
	size      int64               // of own
}

// takeTurn waits until a request may be queued. Call end afterwards, even if it fails.
func (s *Store) takeTurn(ctx context.Context, r *request) (t turn, err error) {
	turns, size, most := &s.quickOf, r.bytes+r.rows*rowWork, int64(mostWorkEach)
	slow := r.fn != nil || size > slowWork
	if slow {
		turns, size, most = &s.slowOf, 1, mostSlowEach
	}
	if by := r.unit.Principal; by != "" {
		own := turns.Of(by, most)
		if err := own.Acquire(ctx, size); err != nil {
			return t, err
		}
		t.own, t.size = own, size
	}
	if slow {
		if err = s.slow.Acquire(ctx, 1); err == nil {
			t.slow = s.slow
		}
	}
	return t, err
}

func (t turn) end() {
	if t.slow != nil {
		t.slow.Release(1)
	}
	if t.own != nil {
		t.own.Release(t.size)
	}
}

func (t turn) endAfter(done <-chan struct{}) {
	<-done
	t.end()
}

func (s *Store) enqueue(r *request) error {
	s.gate.RLock() // so that no request is queued after the last one is served
	defer s.gate.RUnlock()
	if s.closing.Err() != nil {
		return errDraining()
	}
	if s.queued.Add(r.bytes) <= s.opts.QueueBytes {
		select {
		case s.queue <- r:
			return nil
		default:
		}
	}
	s.queued.Add(-r.bytes)
	return store.Errorf(store.CodeOverloaded, "too many requests are waiting to be written")
}

// run is the committer. Nothing else changes the contents of the store.
func (s *Store) run() {
	defer close(s.finished)
	for r := s.next(); r != nil; {
		g := s.group.begin(s)
		r = s.gather(g, r)
		err := s.carryOut(g)
		for _, r := range g.requests {
			r.finish(err)
		}
		clear(g.requests)
		s.checkpointIfDue()
		if r == nil {
			r = s.next()
		}
	}
}

// next waits for the next request. It returns nil when the store is closed and all requests are served.
func (s *Store) next() *request {
	select {
	case r := <-s.queue:
		return r
	case <-s.closing.Done():
		return s.poll()
	}
}

// poll returns a waiting request, or nil.
func (s *Store) poll() *request {
	select {
	case r := <-s.queue:
		return r
	default:
		return nil
	}
}

// gather decides r and all other waiting units. A function gets a group of its own. If one comes after
// units, gather returns it for the next group.
func (s *Store) gather(g *group, r *request) *request {
	for r != nil {
		switch {
		case r.ctx.Err() != nil:
			r.err = r.ctx.Err() // nobody is waiting for it
		case r.fn == nil:
			r.err = r.decide(s, g)
		case len(g.requests) > 0:
			return r
		default:
			r.err = r.fn(g)
		}
		s.queued.Add(-r.bytes)
		g.requests = append(g.requests, r)
		r = s.another(g)
	}
	return nil
}

// another returns another waiting request, unless the group is full.
func (s *Store) another(g *group) *request {
	if g.requests[0].fn != nil || len(g.requests) >= groupRequests || g.bytes >= groupBytes || len(g.records) >= groupRecords {
		return nil
	}
	if r := s.poll(); r != nil {
		return r
	}
	// If the processors are busy, handlers that are about to submit a request wait for this goroutine to
	// pause. Letting them run first fills the group and saves syncs. If there are none, it costs
	// nothing.
	runtime.Gosched()
	return s.poll()
}

// carryOut writes a group and makes it visible.
func (s *Store) carryOut(g *group) error {
	err := s.write(g)
	if err == nil {
		s.apply(g)
	}
	return err
}

// write makes a group durable. From then on it has happened.
func (s *Store) write(g *group) error {
	if len(g.records) == 0 {
		return nil
	}
	if err := s.failed(); err != nil {
		return err
	}
	frame := s.journal.Begin()
	for i := range g.records {
		frame = g.records[i].append(frame)
	}
	start := time.Now()
	s.writing.Store(start.UnixNano())
	defer s.writing.Store(0)
	if err := s.mark(true); err != nil {
		return s.refuse(err)
	}
	number, err := s.journal.Write(frame)
	if err != nil {
		return s.refuse(err)
	}
	s.pending.group = number
	s.stats.commit(time.Since(start))
	return nil
}

// refuse returns why a group cannot be written. If the journal has no room, a checkpoint makes some.
func (s *Store) refuse(err error) error {
	s.pending.urgent = errors.Is(err, errNoRoom)
	return s.fail(err)
}
