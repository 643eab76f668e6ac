package window_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/window"
)

// modelRanges is the maxRanges of the random windows.
const modelRanges = 60

// model is a simple window that recomputes every result. It leaves the limit of 1,000,000 offsets and the keys that
// keep failing to the shared cases.
type model struct {
	open          map[int64]*modelRecord
	claimed       offsets.Set
	read          int64
	lastRun       int64 // the offset at which the newest run began
	failures      int
	firstAttempts []bool // whether each first attempt has succeeded
	newest        bool
}

type modelRecord struct {
	key               []byte
	inFlight, delayed bool
	failures          int
}

func (m *model) offsets() []int64 { return slices.Sorted(maps.Keys(m.open)) }

func (m *model) isDone(offset int64) bool {
	return m.open[offset] == nil && (offset < m.read || m.claimed.Contains(offset))
}

// continues reports whether a record belongs to the run of the one before it.
func (m *model) continues(offset int64, key []byte) bool {
	before := m.open[offset-1]
	return key != nil && before != nil && string(before.key) == string(key)
}

func (m *model) runs() (n int) {
	for offset, r := range m.open {
		if !m.continues(offset, r.key) {
			n++
		}
	}
	return n
}

func (m *model) add(offset int64, key []byte) bool {
	if m.open[offset] == nil && !m.isDone(offset) {
		if !m.continues(offset, key) {
			afterRange := !m.claimed.From(m.lastRun).Below(offset).Empty()
			if len(m.open) > 0 && !afterRange && m.runs()+m.claimed.From(offset).Len() >= modelRanges-1 {
				return false
			}
			m.lastRun = offset
		}
		m.open[offset] = &modelRecord{key: key}
	}
	m.read = max(m.read, offset+1)
	return true
}

func (m *model) startable() (untried, retries []int64) {
	seen := map[string]bool{}
	for _, offset := range m.offsets() {
		switch r := m.open[offset]; {
		case r.inFlight, r.delayed, r.key != nil && seen[string(r.key)]:
		case r.failures == 0:
			untried = append(untried, offset)
		default:
			retries = append(retries, offset)
		}
		seen[string(m.open[offset].key)] = true
	}

	slices.SortStableFunc(retries, func(a, b int64) int { return m.open[a].failures - m.open[b].failures })
	return untried, retries
}

func (m *model) hasRecentFailure() bool {
	return slices.Contains(m.firstAttempts[max(0, len(m.firstAttempts)-10):], false)
}

func (m *model) take(mayRetry bool) (offset int64, ok bool) {
	untried, retries := m.startable()
	switch isBreakerOpen := m.failures >= 10; {
	case mayRetry && len(retries) > 0 && (!isBreakerOpen || len(untried) == 0):
		offset = retries[0]
	case len(untried) == 0:
		return 0, false
	default:
		m.newest = isBreakerOpen || m.hasRecentFailure() && !m.newest
		if m.newest {
			slices.Reverse(untried)
		}
		offset = untried[0]
	}

	m.open[offset].inFlight = true
	return offset, true
}

func (m *model) fail(offset int64) {
	if r := m.open[offset]; r != nil && r.inFlight {
		r.inFlight, r.delayed = false, true
		if r.failures++; r.failures == 1 {
			m.failures++
			m.firstAttempts = append(m.firstAttempts, false)
		}
	}
}

func (m *model) wake(offset int64) {
	if r := m.open[offset]; r != nil {
		r.delayed = false
	}
}

func (m *model) finish(offset int64, accepted bool) {
	r := m.open[offset]
	if r == nil || m.continues(offset, r.key) {
		return
	}
	if accepted {
		m.failures = 0
	}
	if accepted && r.failures == 0 {
		m.firstAttempts = append(m.firstAttempts, true)
	}
	delete(m.open, offset)
}

func (m *model) progress() (next int64, done offsets.Set) {
	for m.isDone(next) {
		next++
	}
	var ranges []offsets.Range
	for offset := next; offset < m.read; offset++ {
		if m.isDone(offset) {
			ranges = append(ranges, offsets.Range{First: offset, Last: offset})
		}
	}
	return next, offsets.Of(ranges...).Union(m.claimed.From(next))
}

// Records with the same key must start in order, and the position must never pass an unfinished record.
func TestWindowAgreesWithAModel(t *testing.T) {
	breakerOpen, full := 0, 0
	for seed := range uint64(36) {
		r := rand.New(rand.NewPCG(seed, 0))
		var ranges []offsets.Range
		for range r.IntN(12) {
			first := r.Int64N(150)
			ranges = append(ranges, offsets.Range{First: first, Last: first + r.Int64N(5)})
		}

		m := &model{open: map[int64]*modelRecord{}, claimed: offsets.Of(ranges...), read: r.Int64N(20)}
		w := window.OfRuns(m.read, m.claimed, modelRanges)
		keys, accepts, burst := 1+r.IntN(2<<r.IntN(7)), r.Float64()*float64(seed%2), 3
		if seed%3 == 0 {
			burst = 40
		}

		for range 300 {
			if got, want := randomCall(r, w, m, keys, accepts, burst); !slices.Equal(got, want) {
				t.Fatalf("seed %d: a call returned %v, want %v", seed, got, want)
			}
			next, done := w.Progress()
			wantNext, wantDone := m.progress()
			unread, _ := m.claimed.Gap(m.read)
			untried, retries := m.startable()
			got := []any{
				next, done, w.IsBreakerOpen(), w.HasRecentFailure(), w.Ready(),
				w.Len(), w.Runs(), w.Next(), done.Len() < modelRanges,
			}
			want := []any{
				wantNext, wantDone, m.failures >= 10, m.hasRecentFailure(), len(untried)+len(retries) > 0,
				len(m.open), m.runs(), unread, true,
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: position, ranges, breaker, recent failure, ready, open, runs, next and fitting are %v, want %v",
					seed, got, want)
			}
			if w.IsBreakerOpen() {
				breakerOpen++
			}
			if w.Room() == 0 {
				full++
			}
		}
	}
	if min(breakerOpen, full) < 50 {
		t.Errorf("the breaker was open after %d calls and the window full after %d, want at least 50 each", breakerOpen, full)
	}
}

// randomCall makes one call on both the window and the model, and returns their results.
func randomCall(
	r *rand.Rand, w *window.Window, m *model, keys int, accepts float64, burst int,
) (got, want []any) {
	target := r.Int64N(m.read + 2)
	if open := m.offsets(); len(open) > 0 && r.IntN(10) > 0 {
		target = open[r.IntN(min(len(open), 20))]
	}

	switch n := r.IntN(100); {
	case n < 15:
		for range r.IntN(burst + 1) {
			offset, key := max(m.read-1+r.Int64N(3), 0), []byte(strconv.Itoa(r.IntN(keys)))
			if r.IntN(5) == 0 {
				key = nil
			}
			got, want = append(got, w.Add(offset, key)), append(want, m.add(offset, key))
		}
	case n < 18:
		offset := m.read - 2 + r.Int64N(6)
		w.Pass(offset)
		m.read = max(m.read, offset)
	case n < 45:
		offset, _, ok := w.Take(n%4 > 0)
		wantOffset, wantOK := m.take(n%4 > 0)
		got, want = []any{offset, ok}, []any{wantOffset, wantOK}
	case n < 72:
		w.Fail(target)
		m.fail(target)
	case n < 87:
		w.Wake(target)
		m.wake(target)
	case n < 99:
		accepted := r.Float64() < accepts
		w.Finish(target, accepted)
		m.finish(target, accepted)
	default:
		w.CloseBreaker()
		m.failures = 0
	}

	return got, want
}

// BenchmarkRecord measures all calls for one record in a full window.
func BenchmarkRecord(b *testing.B) {
	for _, keys := range []int64{2, 1000} {
		b.Run(strconv.FormatInt(keys, 10)+"keys", func(b *testing.B) {
			w, key := window.OfRuns(0, offsets.Set{}, 10_000), []byte{}
			for b.Loop() {
				for w.Room() > 0 {
					key = strconv.AppendInt(key[:0], w.Next()%keys, 10)
					w.Add(w.Next(), key)
				}
				offset, _ := w.Start()
				w.Finish(offset, true)
			}
		})
	}
}
