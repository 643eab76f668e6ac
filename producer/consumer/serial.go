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
	// readBytes limits a read. The lease is renewed meanwhile, so it can be larger than a claim.
	readBytes = 1 << 20
	// quickCall is the time within which a call counts as quick, unless a commit takes longer. A slower handler gets a
	// backlog one claim at a time, so other programs get their share of the partitions.
	quickCall = 20 * time.Millisecond
	// serialTurn is how long a quick handler stays with the backlog of one partition.
	serialTurn = time.Second
)

// serial is the style of a worker without Concurrency. Its partitions take turns, and in each the handler gets one [piece].
type serial struct {
	*worker
	do    func(*piece) // is called without the mutex, and ends with [serial.finish]
	turns []*turn      // the one that has waited longest comes first

	size      int         // the most records of a call
	budget    int         // the most records that are done and not committed
	transacts bool        // a piece may then have several calls
	limits    map[int]int // by partition: the most records of a piece, after a transaction has failed

	working   bool          // do is under way
	callBegan time.Time     // zero between calls
	lastCall  time.Duration // for each size records
	restUntil time.Time     // no retry begins before it
}

// turn is a lease of a serial worker.
type turn struct {
	*lease
	next    int64 // all records before it are done
	page    *page // that waits for the handler, or nil
	claimed bool  // the page is that of the claim
	fetches bool  // a read is under way
	// readsOn is false if the position has done ranges, which only a claim skips, or if the server gives no cursor.
	readsOn     bool
	behindSince time.Time // zero if the newest page reached the partition's end

	failures int // of the record at next
	retryAt  time.Time
}

func (t *turn) behind() bool { return !t.behindSince.IsZero() }

// pass notes that all records before an offset are done.
func (t *turn) pass(next int64) {
	if next > t.next {
		t.next = next
		t.touch()
	}
}

// queue makes a page wait for the handler. behind says that more records may follow it.
func (t *turn) queue(p *page, behind bool) {
	if !behind {
		t.behindSince = time.Time{}
	} else if !t.behind() {
		t.behindSince = p.arrived
	}
	if len(p.records) > 0 {
		t.page = p
		return
	}
	t.pass(p.next) // over holes
	t.returning = t.returning || p.closed || !t.readsOn && t.failures == 0
}

func newSerial(w *worker) *serial {
	return &serial{worker: w, size: cmp.Or(w.MaxRecords, defaultRecords), budget: cmp.Or(w.MaxRecords, backlogRecords), limits: map[int]int{}}
}

func (s *serial) take(l *lease, first *page) {
	t := &turn{lease: l, next: first.from, claimed: true, readsOn: l.cursor != "" && l.stored.done.Empty()}
	l.progress = func() progress { return progress{t.next, l.stored.done} }
	s.turns = append(s.turns, t)
	t.queue(first, len(first.records) >= s.size || first.size() >= maxBytes)
}

func (s *serial) inCall() bool { return !s.callBegan.IsZero() }

func (s *serial) advance() {
	s.turns = slices.DeleteFunc(s.turns, func(t *turn) bool { return t.ended })
	busy, idle := s.inCall() && s.since(s.callBegan) >= busyTime, 0
	for _, t := range s.turns {
		switch {
		case t.calls > 0, t.returning:
		case t.page != nil:
			if busy || s.since(t.page.arrived) >= pageTime {
				t.page, t.returning = nil, t.failures == 0 // a return would start the count of attempts anew
			}
		case t.failures == 0:
			idle++
			t.returning = busy || !s.keeps(t.lease, idle)
			s.readOn(t, producer.Read{Limit: s.pageSize(), MaxBytes: readBytes, Wait: longPoll})
		}
	}
	if !s.working {
		s.readForRetry()
		s.callOrCommit()
	}
}

func (s *serial) pageSize() int {
	if s.size < defaultRecords { // a program that asks for fewer may rely on getting each one fresh from the server
		return s.size
	}
	return max(backlogRecords/s.size, 1) * s.size
}

// readForRetry reads the record whose retry is next in turn, because it may have been erased.
func (s *serial) readForRetry() {
	i := slices.IndexFunc(s.turns, func(t *turn) bool { return t.failures > 0 && t.calls == 0 && !s.now.Before(t.retryAt) })
	if i >= 0 && !s.now.Before(s.restUntil) {
		s.readOn(s.turns[i], producer.Read{Limit: 1, Wait: emptyPause})
	}
}

// readOn reads from a turn's position, if the turn needs a page.
func (s *serial) readOn(t *turn, q producer.Read) {
	if t.fetches || t.page != nil || t.returning {
		return
	}
	t.fetches = true
	s.read(t.lease, t.next, q, func(p *page) {
		t.fetches, t.claimed = false, false
		isGone := p.next > t.next && (len(p.records) == 0 || p.records[0].Offset != t.next)
		if p.trimmed || t.failures > 0 && isGone {
			t.returning = true // the next claim skips what is gone, and reports what is trimmed
			return
		}
		if t.failures > 0 && len(p.records) > 0 {
			p.next = t.next + 1 // the offsets after it may be done
		}
		t.queue(p, p.next < p.end)
	})
}

// wantsClaim claims between calls.
func (s *serial) wantsClaim() (limit int, waits bool) {
	if s.inCall() || slices.ContainsFunc(s.turns, s.delaysClaim) {
		return 0, false
	}
	return s.size, true
}

func (s *serial) delaysClaim(t *turn) bool {
	switch {
	case t.ended:
		return false
	case t.returning:
		return true // a claim under its name will save the release
	case t.page == nil, t.failures > 0:
		return false
	}
	return t.behind() || t.claimed && !s.sharesCommits() // there is enough to do
}

// sharesCommits reports whether a call may begin before the earlier ones are committed. A crash then repeats more, so that is
// only for a worker that would otherwise spend most of its time waiting for a distant server.
func (s *serial) sharesCommits() bool { return s.distant && s.lastCall < s.writeTime }

// goesAlone reports whether a turn's next piece needs a transaction of its own.
func (s *serial) goesAlone(t *turn) bool { return s.limits[t.partition] > 0 }

// callOrCommit starts the next piece. If there is none, and the next call would have to wait for a commit, it asks for that.
func (s *serial) callOrCommit() {
	uncommitted := 0
	for _, t := range s.turns {
		uncommitted += int(t.next - t.stored.next)
	}
	if p := s.pick(uncommitted); p != nil {
		s.working = true
		s.callbacks = append(s.callbacks, func() { s.work(p) })
	} else if !s.sharesCommits() || uncommitted+s.size > s.budget {
		for _, t := range s.turns {
			t.awaited = t.dirty
		}
	}
}

// pick takes a piece from the page that has waited longest, if that may be handled beside some uncommitted records.
func (s *serial) pick(uncommitted int) *piece {
	i := slices.IndexFunc(s.turns, func(t *turn) bool { return t.page != nil && t.calls == 0 && s.mayStart(t.lease) })
	if i < 0 {
		return nil
	}
	t, most := s.turns[i], s.size
	if s.transacts && s.sharesCommits() {
		most = max(most, s.budget-uncommitted)
	}
	p := &piece{turn: t, records: t.page.records, next: t.page.next}
	p.cut(min(most, cmp.Or(s.limits[t.partition], most)))
	fits := s.sharesCommits() && !s.goesAlone(t) && uncommitted+len(p.records) <= s.budget
	if uncommitted > 0 && !fits {
		return nil
	}
	s.turns = append(slices.Delete(s.turns, i, i+1), t)
	t.calls, s.callBegan, s.lastWork = 1, s.now, s.now
	return p
}
