package push

import (
	"cmp"
	"container/heap"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/window"
)

const (
	simTimeout  = 15 * time.Second
	simAttempts = 10
)

// arrival is a record in a simulation.
type arrival struct {
	at       time.Duration
	key      string
	affected bool // it belongs to the customer or the type of event that causes the trouble

	done time.Duration // 0: not yet
	past *failingRecord
}

// simTarget is a simulated target. It returns a status, and how long that takes.
type simTarget func(now time.Duration, r *arrival) (status int, takes time.Duration)

// simulation runs one partition at concurrency 16 in virtual time, with the real window, limiter and rules for
// failures. It has no leases, pages or commits.
type simulation struct {
	records []arrival
	target  simTarget
	rand    *rand.Rand

	now, length, lastStart time.Duration
	events                 events
	alarms                 map[time.Duration]bool
	window                 *window.Window
	limit                  adaptiveLimiter
	statuses               map[int]int // 0 stands for a timeout
	deadLetters            int
}

type simEvent struct {
	at    time.Duration
	order int
	run   func()
}

// events is a heap of simulated events, ordered by time and then by insertion.
type events struct {
	queue []simEvent
	added int
}

func (e *events) Len() int      { return len(e.queue) }
func (e *events) Swap(i, j int) { e.queue[i], e.queue[j] = e.queue[j], e.queue[i] }
func (e *events) Push(x any)    { e.queue = append(e.queue, x.(simEvent)) }

func (e *events) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(e.queue[i].at, e.queue[j].at), cmp.Compare(e.queue[i].order, e.queue[j].order)) < 0
}

func (e *events) Pop() any {
	last := e.queue[len(e.queue)-1]
	e.queue = e.queue[:len(e.queue)-1]
	return last
}

var simStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func simulate(r *rand.Rand, records []arrival, target simTarget, length time.Duration, rate float64) *simulation {
	slices.SortStableFunc(records, func(a, b arrival) int { return cmp.Compare(a.at, b.at) })
	s := &simulation{
		records: records, target: target, rand: r, length: length, lastStart: -time.Hour, alarms: map[time.Duration]bool{},
		window: window.OfRuns(0, offsets.Set{}, offsets.MaxStoredRanges), statuses: map[int]int{},
	}

	s.limit.applyConfig(&pushConfig{target: &Target{Timeout: simTimeout, Rate: rate}, permits: 16})
	for s.alarm(0); s.events.Len() > 0 && s.now < length; {
		e := heap.Pop(&s.events).(simEvent)
		s.now = e.at
		e.run()
		s.read()
		s.start()
	}

	return s
}

func (s *simulation) at(at time.Duration, run func()) {
	s.events.added++
	heap.Push(&s.events, simEvent{at, s.events.added, run})
}

func (s *simulation) alarm(at time.Duration) {
	if !s.alarms[at] {
		s.alarms[at] = true
		s.at(at, func() { delete(s.alarms, at) })
	}
}

func (s *simulation) read() {
	for next := s.window.Next(); int(next) < len(s.records); next++ {
		r := &s.records[next]
		if r.at > s.now {
			s.alarm(r.at)
			return
		}
		if !s.window.Add(next, []byte(r.key)) {
			return
		}
	}
}

func (s *simulation) start() {
	for {
		first, mayRetry := s.limit.hasPermit()
		if !first || !s.window.CanTake(mayRetry) {
			return
		}

		at := later(simStart, s.limit.earliestNextRequest()).Sub(simStart)
		if s.window.IsBreakerOpen() {
			at = max(at, s.lastStart+breakerRequestInterval)
		}
		if at > s.now {
			s.alarm(at)
			return
		}

		offset, retry, _ := s.window.Take(mayRetry)
		s.send(offset, retry)
	}
}

func (s *simulation) send(offset int64, retry bool) {
	now, a := simStart.Add(s.now), &Attempt{Offset: offset}
	s.limit.acquireRequestPermit(now, retry)
	a.requestNumber, _ = s.limit.admitRequest(now, now)
	a.Status, a.Duration = s.target(s.now, &s.records[offset])
	if a.Duration >= simTimeout {
		a.Status, a.Duration, a.failureClassification = 0, simTimeout, failureClassification{
			timedOut: true, noResponseCause: causeTimeout,
		}
	}
	s.lastStart = s.now
	s.at(s.now+a.Duration, func() { s.end(a, retry) })
}

func (s *simulation) end(a *Attempt, retry bool) {
	r := &s.records[a.Offset]
	s.statuses[a.Status]++
	s.limit.recordAttempt(simStart.Add(s.now), a, r.past)
	s.limit.releaseRequestPermit(retry, true)
	if a.Delivered() {
		r.done = s.now
		s.window.Finish(a.Offset, true)
		return
	}

	s.window.Fail(a.Offset)
	r.past = cmp.Or(r.past, &failingRecord{})
	r.past.addFailedAttempt(a, &s.limit, false)
	if r.past.isLastAttempt(a, simAttempts, s.window.ShouldGiveUpEarly(a.Offset, 0)) {
		s.deadLetters++
		s.window.GiveUp(a.Offset)
		return
	}
	s.at(s.now+backoffDelay(int(r.past.times), initialBackoff, 5*time.Minute, s.rand.Float64()), func() {
		s.window.Wake(a.Offset)
	})
}

// waits returns how long the unaffected records have waited, in ascending order. A wait begins at the record's
// arrival or at since, whichever is later.
func (s *simulation) waits(since time.Duration) (waits []time.Duration) {
	for _, r := range s.records {
		if !r.affected {
			waits = append(waits, cmp.Or(r.done, s.length)-max(r.at, since))
		}
	}
	slices.Sort(waits)
	return waits
}
