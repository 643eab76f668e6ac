package consumer

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncelog/oncelog/producer"
)

const (
	// defaultRecords is the default of MaxRecords.
	defaultRecords = 100
	// backlogRecords is how many records a quick handler gets with one read, and by default with one slow commit.
	backlogRecords = 1000
	// backlogBytes limits such a read. The lease is renewed meanwhile, so it can be larger than a claim.
	backlogBytes = 1 << 20
	// quickCall is the time within which a call counts as quick, unless a commit takes longer. A slower handler gets a
	// backlog one claim at a time, so other programs get their share of the partitions.
	quickCall = 20 * time.Millisecond
	// serialTurn is how long a quick handler stays with the backlog of one partition.
	serialTurn = time.Second
)

// serial is the style of a worker without Concurrency. It calls the handler from the worker's own goroutine, with the
// records of one partition in order.
type serial struct {
	*worker
	size   int     // the most records of a piece
	budget int     // the most records that are done and not committed
	turns  []*turn // the one that has waited longest comes first

	callBegan time.Time     // zero between calls
	lastCall  time.Duration // for each size records
	worked    time.Duration // in all calls that have ended
}

// turn is a lease of a serial worker.
type turn struct {
	*lease
	next    int64         // all records before it are done
	page    *page         // that waits for the handler, or nil
	queued  time.Duration // serial.workTime when the page began to wait
	claimed bool          // the page is that of the claim
	fetches bool          // a read is under way
	// readsOn is false if the position has done ranges, which only a claim skips, or if the server gives no cursor.
	readsOn     bool
	behindSince time.Time // zero if the newest page reached the partition's end

	failures int // of the record at next
	retryAt  time.Time
}

// piece is records of a turn's page for the handler, and what it has made of them.
type piece struct {
	turn    *turn
	records []producer.Stored
	next    int64 // the position after them; if err is set, that of the record that has failed
	err     error
	failed  producer.Stored
}

// cut shortens the piece to its first n records.
func (p *piece) cut(n int) {
	if n < len(p.records) {
		p.next, p.records = p.records[n].Offset, p.records[:n]
	}
}

// runSerial works until the worker ends. It calls do without the mutex, and do ends with [serial.finish].
func runSerial(w *worker, do func(*serial, *piece)) error {
	s := &serial{worker: w, size: cmp.Or(w.MaxRecords, defaultRecords), budget: cmp.Or(w.MaxRecords, backlogRecords)}
	return w.run(s, func() {
		var p *piece
		for w.await(func() bool { p = s.pickOrCommit(); return p != nil }) {
			w.unlocked(func() { s.inOwnGoroutine(func() { do(s, p) }) })
		}
	})
}

// inOwnGoroutine calls f and waits for it. A handler that ends its goroutine thus ends the run, and leaves no lease behind.
func (s *serial) inOwnGoroutine(f func()) {
	returned := make(chan bool)
	go func() {
		ok := false
		defer func() { returned <- ok }()
		f()
		ok = true
	}()
	if !<-returned {
		s.update(func() {
			s.fail(&s.handlerErr, errExited)
			for _, t := range s.turns {
				t.calls = 0
			}
		})
	}
}

func (s *serial) take(l *lease, first *page) {
	t := &turn{lease: l, next: first.from, claimed: true, readsOn: l.cursor != "" && l.stored.done.Empty()}
	l.progress = func() progress { return progress{t.next, l.stored.done} }
	s.turns = append(s.turns, t)
	s.queue(t, first, len(first.records) >= s.size || first.size() >= maxBytes)
}

// queue makes a page wait for the handler. behind says that more records may follow it.
func (s *serial) queue(t *turn, p *page, behind bool) {
	if !behind {
		t.behindSince = time.Time{}
	} else if t.behindSince.IsZero() {
		t.behindSince = p.arrived
	}
	if len(p.records) > 0 {
		t.page, t.queued = p, s.workTime()
		return
	}
	if p.next > t.next { // over holes
		t.next = p.next
		t.touch()
	}
	t.returning = t.returning || p.closed || !t.readsOn && t.failures == 0
}

// workTime returns how long the handler has worked, the current call included.
func (s *serial) workTime() time.Duration {
	if s.callBegan.IsZero() {
		return s.worked
	}
	return s.worked + time.Since(s.callBegan)
}

func (s *serial) advance() {
	s.turns = slices.DeleteFunc(s.turns, func(t *turn) bool { return t.ended })
	inCall := !s.callBegan.IsZero()
	busy := inCall && s.reached(s.callBegan.Add(busyTime))
	idle := 0
	for _, t := range s.turns {
		switch {
		case t.calls > 0:
		case t.returning:
			t.page = nil
		case t.page != nil:
			keptWaiting := inCall && s.reached(s.now.Add(t.queued+busyTime-s.workTime()))
			if keptWaiting || s.reached(t.page.arrived.Add(pageTime)) {
				t.page, t.returning = nil, t.failures == 0 // a return would start the count of attempts anew
			}
		case t.failures > 0:
			if !t.fetches && !inCall && s.reached(t.retryAt) {
				s.readOn(t, producer.Read{Limit: 1, Wait: emptyPause})
			}
		default:
			if idle++; busy || !s.keeps(t.lease, idle) {
				t.returning = true
			} else if !t.fetches {
				s.readOn(t, s.nextRead(t))
			}
		}
	}
	s.changed.Signal()
}

func (s *serial) nextRead(t *turn) producer.Read {
	q := producer.Read{Limit: s.size, MaxBytes: maxBytes, Wait: longPoll}
	if s.size >= defaultRecords { // a program that asks for fewer may rely on getting each one fresh from the server
		q.Limit = max(backlogRecords/s.size, 1) * s.size
	}
	if !t.behindSince.IsZero() {
		q.MaxBytes = backlogBytes
	}
	return q
}

// readOn reads from a turn's position. A record is also read again before each retry, because it may have been erased.
func (s *serial) readOn(t *turn, q producer.Read) {
	t.fetches = true
	s.read(t.lease, t.next, q, func(p *page) {
		t.fetches, t.claimed = false, false
		isGone := p.next > t.next && (len(p.records) == 0 || p.records[0].Offset != t.next)
		switch {
		case p.trimmed, t.failures > 0 && isGone:
			t.returning = true // the next claim skips what is gone, and reports what is trimmed
		default:
			if t.failures > 0 && len(p.records) > 0 {
				p.next = t.next + 1 // the offsets after it may be done
			}
			s.queue(t, p, p.next < p.end)
		}
	})
}

// wantsClaim claims between calls, unless there is enough to do. It waits for a lease that is being returned, because a claim
// under that name saves the release.
func (s *serial) wantsClaim() (limit int, waits bool) {
	if !s.callBegan.IsZero() || slices.ContainsFunc(s.turns, func(t *turn) bool {
		hasWork := t.calls > 0 || t.page != nil
		return !t.ended && (t.returning || hasWork && (!t.behindSince.IsZero() || !s.sharesCommits() && (t.claimed || t.calls > 0)))
	}) {
		return 0, false
	}
	return s.size, true
}

// sharesCommits reports whether a call may begin before the earlier ones are committed. A crash then repeats more, so that is
// only for a worker that would otherwise spend most of its time waiting for a distant server.
func (s *serial) sharesCommits() bool { return s.slowInARow >= 2 && s.lastCall < s.lastTook }

// pickOrCommit returns the next piece. If there is none, and the next call would have to wait for a commit, it asks for that.
func (s *serial) pickOrCommit() *piece {
	uncommitted, asked := 0, false
	for _, l := range s.leases {
		uncommitted += int(l.progress().next - l.stored.next)
	}
	if p := s.pick(uncommitted); p != nil {
		s.step() // which sets the time at which other partitions are returned
		return p
	}
	if s.sharesCommits() && uncommitted+s.size <= s.budget {
		return nil
	}
	for _, l := range s.leases {
		if l.dirty && !l.awaited {
			l.awaited, asked = true, true
		}
	}
	if asked {
		s.step()
	}
	return nil
}

// pick takes a piece from the page that has waited longest, if that may be handled beside some uncommitted records.
func (s *serial) pick(uncommitted int) *piece {
	i := slices.IndexFunc(s.turns, func(t *turn) bool { return t.page != nil && t.calls == 0 && s.mayStart(t.lease) })
	if i < 0 {
		return nil
	}
	t := s.turns[i]
	if uncommitted > 0 && (!s.sharesCommits() || uncommitted+min(s.size, len(t.page.records)) > s.budget) {
		return nil
	}
	s.turns = append(slices.Delete(s.turns, i, i+1), t)
	t.calls, s.callBegan, s.lastWork = 1, time.Now(), time.Now()
	p := &piece{turn: t}
	p.extend(s.size)
	return p
}

// extend adds up to n more records of the page to the piece.
func (p *piece) extend(n int) {
	page := p.turn.page
	p.records, n = page.records, len(p.records)+n
	p.next = page.next
	p.cut(n)
}

// call gives the records of a piece to a handler, and cuts the piece to those that are done. With retries it makes a call for
// each record, and otherwise for each size records. It stops early if the calls take long.
func (s *serial) call(p *piece, handle func([]producer.Stored) error) {
	each, began, done := s.size, time.Now(), 0
	if s.retries {
		each = 1
	}
	for done < len(p.records) && p.err == nil && (done == 0 || p.turn.calling.Err() == nil && time.Since(began) < busyTime) {
		end := min(done+each, len(p.records))
		p.failed = p.records[done]
		if p.err = handle(p.records[done:end:end]); p.err == nil {
			done = end
		}
	}
	if p.cut(done); p.err != nil {
		p.next = p.failed.Offset // the handler may have sorted its records
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	took := time.Since(began)
	s.callBegan, s.worked, s.lastCall = time.Time{}, s.worked+took, took/time.Duration(max(done/s.size, 1))
}

// handle is the work of [Consumer.Run] on a piece.
func (s *serial) handle(p *piece, handle handler) {
	s.call(p, func(records []producer.Stored) error {
		if s.retries {
			records = copied(records) // a dead letter needs them as they are
		}
		return handle(p.turn.calling, records)
	})
	s.update(func() { s.finish(p) })
}

// finish takes in a piece that has been handled, and decides whether its partition is kept.
func (s *serial) finish(p *piece) {
	t := p.turn
	if t.calls--; len(p.records) > 0 {
		t.failures = 0
	}
	if p.next > t.next { // and no transaction has committed that
		t.next = p.next
		t.touch()
	}
	if t.page != nil {
		if t.page.records = t.page.records[len(p.records):]; len(t.page.records) == 0 || p.err != nil {
			t.page = nil
		}
	}
	t.queued = s.workTime()
	hasBacklog := t.page != nil || !t.behindSince.IsZero()
	switch {
	case p.err != nil:
		s.retryOrFail(t, &p.failed, p.err)
	case !t.readsOn, s.lastCall >= busyTime, hasBacklog && s.lastCall >= max(quickCall, s.lastTook):
		t.returning = true
	case !t.behindSince.IsZero() && t.page == nil && time.Since(t.behindSince) >= serialTurn:
		t.returning = true
	}
}

// retryOrFail takes in an error of the handler, at the record where the turn is.
func (s *serial) retryOrFail(t *turn, r *producer.Stored, err error) {
	switch {
	case s.interrupted(t.lease, err):
		t.returning = true
		return
	case !s.retries:
		s.fail(&s.handlerErr, err)
		return
	}
	t.failures++
	delay, last := s.countFailure(t.lease, r.Offset, t.failures, err)
	if t.retryAt = time.Now().Add(delay); !last {
		return
	}
	letters, c := []letter{s.newLetter(t.lease, r, err)}, s.commitOf(t.lease, r.Offset+1)
	t.calls = 1
	s.beginTransaction(t.lease)
	s.spawn(func() func() {
		err := s.storeLetters(letters, c)
		return func() {
			t.calls, t.transacting, t.failures = 0, false, 0
			if t.returning = t.returning || err != nil || !t.readsOn; err == nil {
				s.moved(t, c.NextOffset)
			} else if !lost(err) { // which is also the answer if the record has been erased
				s.failAtLetter(t.lease, r.Offset, err)
			}
		}
	})
}

// beginTransaction notes that a transaction is about to move a position. That renews the lease, so a renewal waits a while:
// the server would refuse one that arrives second, together with those of the other partitions.
func (s *serial) beginTransaction(l *lease) {
	l.transacting, l.notBefore = true, time.Now().Add(min(s.Lease/6, s.Lease/2-time.Since(l.renewed)))
}

// moved notes that a transaction has committed a position.
func (s *serial) moved(t *turn, next int64) {
	t.next, t.stored.next, t.renewed = next, next, time.Now()
}
