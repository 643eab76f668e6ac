package tails

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

// A testStore uses a log as the store does.
type testStore struct {
	t      *testing.T
	db     *bbolt.DB
	log    *Log
	recent map[uint64][]event.Event
	counts map[uint64]uint64
}

func newTestStore(t *testing.T, limits Limits) *testStore {
	return &testStore{t, rowtest.Open(t), NewLog(limits), map[uint64][]event.Event{}, map[uint64]uint64{}}
}

func (s *testStore) append(uid uint64, size int) {
	n := s.counts[uid]
	s.counts[uid]++
	s.recent[uid] = append(s.recent[uid], event.Event{
		Kind: event.KindBatch, Number: n, Offset: int64(n), Count: 1, Length: int64(size), Batch: make([]byte, size),
	})
}

func (s *testStore) plan(r Request) *Plan {
	r.Changed, r.Partitions = s.recent, 1000
	return s.log.Plan(r)
}

func (s *testStore) finish(p *Plan) {
	rowtest.View(s.t, s.db, func(tx *bbolt.Tx) error { p.Prefetch(tx); return nil })
	rowtest.Update(s.t, s.db, p.Write)
	s.log.Finish(p)
	for _, f := range p.Flushes() {
		delete(s.recent, f.UID)
	}
}

func (s *testStore) expectFlushes(want ...Flush) {
	s.t.Helper()
	p := s.plan(Request{})
	if !slices.Equal(p.Flushes(), want) {
		s.t.Errorf("the plan flushes %v, want %v", p.Flushes(), want)
	}
	s.finish(p)
}

// load returns the log that recovery would have. It must agree with the current one.
func (s *testStore) load() *Log {
	s.t.Helper()
	log, loaded := NewLog(s.log.limits), map[uint64][]event.Event{}
	rowtest.View(s.t, s.db, func(tx *bbolt.Tx) error {
		return log.Load(tx, func(uid uint64, events []event.Event) []event.Event {
			if events[0].Number < s.counts[uid]-uint64(len(s.recent[uid])) {
				return nil
			}
			for _, e := range events {
				loaded[uid] = append(loaded[uid], e.Clone())
			}
			return events
		})
	})

	log.flushes = s.log.flushes
	if isComplete := reflect.DeepEqual(loaded, s.recent); !isComplete || log.Stats() != s.log.Stats() {
		s.t.Fatalf("loaded %+v (with all events: %t), want %+v", log.Stats(), isComplete, s.log.Stats())
	}
	return log
}

func TestBucketAlwaysHasTheUnflushedEvents(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	s := newTestStore(t, Limits{Budget: 128 << 10, FlushBytes: 16 << 10, MaxFlushes: 12})

	for range 500 {
		for range rnd.IntN(30) {
			s.append(rnd.Uint64N(40), 1<<rnd.IntN(14))
		}
		deleted := rnd.Uint64N(200)
		s.log.Drop(deleted)
		delete(s.recent, deleted)

		request := Request{StoreIsFull: rnd.IntN(10) == 0, PostponeFlushes: rnd.IntN(5) == 0}
		request.StoreIsNearlyFull = rnd.IntN(2) == 0
		for _, r := range s.log.Rows() {
			if rnd.IntN(150) == 0 {
				request.Sweep = append(request.Sweep, r.Key)
			}
		}

		p := s.plan(request)
		for rnd.IntN(3) == 0 {
			p.Reduce()
		}
		if hasFailed := rnd.IntN(10) == 0; hasFailed {
			continue
		}
		s.finish(p)

		for _, key := range request.Sweep[:min(p.Swept(), len(request.Sweep))] {
			if _, found := s.log.find(key); found {
				t.Fatalf("the swept row %v is still there", key)
			}
		}
		if loaded := s.load(); rnd.IntN(20) == 0 {
			s.log = loaded
		}
	}

	if flushes := s.log.Stats().Flushes; slices.Contains(flushes[ForSize:], 0) {
		t.Errorf("the flushes by reason are %v, want some for size, budget and removal", flushes)
	}
}

func TestLargestTailsAreFlushedFirst(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, Limits{Budget: maxBudget, FlushBytes: 100, MaxFlushes: 2})
	for uid, size := range []int{99, 100, 300, 200} {
		s.append(uint64(uid), size)
	}

	s.expectFlushes(Flush{2, ForSize}, Flush{3, ForSize})
	s.expectFlushes(Flush{1, ForSize})
	s.expectFlushes()
}

// The batches are tiny, so only the memory of their events can use up the budget.
func TestOldestTailIsFlushedForTheBudget(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, Limits{Budget: 6000})
	addTail := func(uid uint64) {
		for range 10 {
			s.append(uid, 1)
		}
	}

	for _, uid := range []uint64{2, 1} {
		addTail(uid)
		s.expectFlushes()
	}
	addTail(3)
	s.expectFlushes(Flush{2, ForBudget})

	if st := s.log.Stats(); st.Rows != 2 {
		t.Errorf("the log is %+v, want 2 rows", st)
	}
}

func TestSweepTakesBoundedSteps(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, Limits{Budget: maxBudget})
	for uid := range uint64(maxSweptPages + 10) {
		s.append(uid, 32<<10)
	}
	s.expectFlushes()

	var keys []Key
	for _, r := range s.log.Rows()[1:] {
		s.log.Drop(r.UID)
		delete(s.recent, r.UID)
		keys = append(keys, r.Key)
	}
	if swept := s.plan(Request{Sweep: keys}).Swept(); swept != maxSweptPages {
		t.Errorf("one plan sweeps %d rows of a page each, want %d", swept, maxSweptPages)
	}
}

func TestUnaskedSweepSparesPagesThatAreMostlyNeeded(t *testing.T) {
	t.Parallel()
	const quiet, busy = 64, 200
	s := newTestStore(t, Limits{Budget: maxBudget})
	for uid := range uint64(quiet) {
		s.append(uid, 1<<10)
	}
	for uid := range uint64(busy) {
		s.append(quiet+uid, 8<<10)
	}
	s.expectFlushes()

	for uid := range s.recent {
		if uid == 5 || uid >= quiet {
			s.log.Drop(uid)
			delete(s.recent, uid)
		}
	}
	s.expectFlushes()

	if st := s.load().Stats(); st.Rows != quiet || st.ObsoleteRows != 1 {
		t.Errorf("the log is %+v, want the first %d rows with their one obsolete row", st, quiet)
	}
}

// Otherwise the records would count twice against the store's limit until the next checkpoint.
func TestNearlyFullStoreSweepsATailTogetherWithItsFlush(t *testing.T) {
	t.Parallel()
	s := newTestStore(t, Limits{Budget: maxBudget})
	s.append(1, 10)
	for range 2 {
		s.append(2, 40<<10)
		s.finish(s.plan(Request{StoreIsNearlyFull: true}))
	}

	if st := s.load().Stats(); st.Rows != 1 {
		t.Errorf("the log is %+v, want only the quiet partition's row", st)
	}
}

func TestBudgetIsAnEighthOfTheLowerLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ memory, store, want int64 }{
		{math.MaxInt64, 0, 128 << 20},
		{256 << 20, 0, 32 << 20},
		{256 << 20, 1 << 40, 32 << 20},
		{256 << 20, 64 << 20, 8 << 20},
	} {
		if got := BudgetFor(c.memory, c.store); got != c.want {
			t.Errorf("BudgetFor(%d, %d) = %d, want %d", c.memory, c.store, got, c.want)
		}
	}
}
