package bolt

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
)

// An append passes through this file from top to bottom. Commit queues it. The committer gathers the
// waiting requests into a group and decides each of them. The group is written to the journal in one
// step. Only then is it applied, which makes it visible, and answered.

// Commit stores a unit; see [store.Engine].
func (s *Store) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	r := &request{ctx: ctx, unit: u, done: make(chan struct{})}
	err := s.admit(r)
	if err == nil && r.key != nil {
		err = r.key.search(s)
	}
	if err == nil && r.recordKeys != nil {
		err = r.recordKeys.prepare(s, u.RecordKeys.Texts)
	}
	if err == nil && len(u.Appends) == 1 && u.Appends[0].Write != nil {
		err = s.prepareWrite(r)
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
	// alone means that fn needs a group of its own.
	alone bool

	unit  store.Unit // if fn is set, only Principal and Caller are used
	parts []appendPart
	acks  []store.Ack
	bytes int64       // of the batches, and of the keys of their records
	rows  int64       // appends, positions and other rows that it writes
	key   *keyRequest // nil without a key

	recordKeys *recordKeys   // nil unless each record has a key
	write      *writeRequest // nil unless it is a numbered write to a Durable Stream

	// Nearly all units have one append. For those, parts, acks and key lie here, and need no memory of their own.
	onePart [1]appendPart
	oneAck  [1]store.Ack
	oneKey  keyRequest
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
	return s.submit(ctx, &request{ctx: ctx, unit: *store.Behalf(ctx), fn: fn, alone: true, done: make(chan struct{})})
}

// share is like control, but fn shares its group with other requests, as a unit does. So it has to take into account
// what the group has planned, and may add records only if it succeeds. rows is about how many it adds.
func (s *Store) share(ctx context.Context, rows int, fn func(g *group) error) error {
	return s.submit(ctx, &request{ctx: ctx, unit: *store.Behalf(ctx), fn: fn, rows: int64(rows), done: make(chan struct{})})
}

const (
	// Limits of a group. They let half of the clients send while the requests of the other half are
	// written.
	groupRequests = 2048
	groupBytes    = 4 << 20
	groupRecords  = 16 << 10 // a new consumer has one for each partition
	// maxSlow is how many slow requests may be queued. Appends wait behind all of them.
	maxSlow             = 4
	maxSlowPerPrincipal = 2
	// The work of a request is counted in bytes: those of its batches, and rowWork for each row that it writes.
	// A request is slow if it has more than slowWork, or needs a group of its own.
	rowWork  = 4 << 10
	slowWork = 512 << 10
	// maxWorkPerPrincipal is how much work one principal may have queued in units that are not slow: one group
	// while another is written.
	maxWorkPerPrincipal = 2 * groupBytes
	// maxSharedWork is how much work may be queued in functions that share a group. One append can wake
	// a thousand claims, and they must not fill the queue.
	maxSharedWork = 2 * groupBytes
)

// submit queues a request and waits for its answer. If ctx ends first, the request may still be carried
// out.
func (s *Store) submit(ctx context.Context, r *request) error {
	gate, size := s.gateFor(r)
	pass, err := gate.Enter(ctx, r.unit.Principal, size)
	if err == nil {
		err = r.unit.StillMay()
	}
	if err == nil {
		err = s.enqueue(r)
	}
	if err != nil {
		pass.Leave()
		return err
	}
	select {
	case <-r.done:
		pass.Leave()
		return r.err
	case <-ctx.Done():
		go leaveAfter(r.done, pass) // or a caller could fill the queue by hanging up
		return ctx.Err()
	}
}

// gateFor returns where a request waits until it may be queued, and how much it counts there.
func (s *Store) gateFor(r *request) (*fair.Gate, int64) {
	switch work := r.bytes + r.rows*rowWork; {
	case r.alone || work > slowWork:
		return s.slow, 1
	case r.fn != nil:
		return s.shared, work
	default:
		return s.quick, work
	}
}

func leaveAfter(done <-chan struct{}, pass fair.Pass) {
	<-done
	pass.Leave()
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

// run is the committer. Nothing else changes what clients can see of the store.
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

// gather decides r and all other waiting requests. If one that needs a group of its own comes after
// others, gather returns it for the next group.
func (s *Store) gather(g *group, r *request) *request {
	for r != nil {
		switch {
		case r.ctx.Err() != nil:
			r.err = r.ctx.Err() // nobody is waiting for it
		case r.fn == nil:
			r.err = r.decide(s, g)
		case r.alone && len(g.requests) > 0:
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
	if g.requests[0].alone || len(g.requests) >= groupRequests || g.bytes >= groupBytes || len(g.records) >= groupRecords {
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
	header := len(frame)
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
	if s.opts.Replica != nil {
		s.tap(g, number, frame[header:])
	}
	return nil
}

// refuse returns why a group cannot be written. If the journal has no room, a checkpoint makes some.
func (s *Store) refuse(err error) error {
	s.pending.urgent = errors.Is(err, errNoRoom)
	return s.fail(err)
}
