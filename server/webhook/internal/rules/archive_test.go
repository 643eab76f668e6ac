package rules

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// fixture is an Archive with one consumer, whose clock and push the test sets.
type fixture struct {
	*Archive
	t      *testing.T
	stored *settings.Cache
	key    settings.Key
	nowMs  int64
	push   *Rules
}

func newFixture(t *testing.T, shared bool) *fixture {
	t.Helper()
	t.Parallel()
	engine := memory.Open(memory.Options{})
	topic, err := engine.CreateTopic(t.Context(), "t", 1, store.DefaultConfig())
	f := &fixture{t: t, key: settings.KeyOf(&topic, "c"), nowMs: 1000}
	f.must(err)
	f.stored = settings.New(func() store.Engine { return engine }, func([]store.Setting) {})

	f.Archive = NewArchive(f.stored, Config{
		Now: func() time.Time { return time.UnixMilli(f.nowMs) }, Shared: shared,
		Current: func(string, string) (Rules, bool) {
			if f.push == nil {
				return Rules{}, false
			}
			return *f.push, true
		},
	})

	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// setPush replaces the push's rules one second after the previous change.
func (f *fixture) setPush(next *Rules) {
	f.t.Helper()
	f.nowMs += 1000
	f.must(f.BeginChange(f.t.Context(), f.key, next))
	f.push = next
	f.must(f.EndChange(f.t.Context(), f.key))
}

func (f *fixture) history() History {
	f.t.Helper()
	f.must(f.stored.Refresh(f.t.Context()))
	return f.History(f.key.TopicID, f.key.Consumer)
}

func (f *fixture) wantHistory(forgottenUntil int64, former ...Rules) {
	f.t.Helper()
	if got, want := f.history(), (History{forgottenUntil, former}); !reflect.DeepEqual(got, want) {
		f.t.Fatalf("the history is %+v, want %+v", got, want)
	}
}

func keys(values ...string) map[string][]string { return map[string][]string{"key": values} }

func TestOnlyChangedRulesAreKept(t *testing.T) {
	f := newFixture(t, false)
	f.setPush(&Rules{Filter: keys("anna")})
	f.setPush(&Rules{Filter: keys("anna")})
	f.wantHistory(0)

	f.setPush(&Rules{DeadLetterTopic: "dead"})
	f.setPush(nil)
	f.wantHistory(0, Rules{Until: 4000, Filter: keys("anna")}, Rules{Until: 5000, DeadLetterTopic: "dead"})

	f.must(f.Forget(t.Context(), f.key))
	f.wantHistory(0)
}

// If the server crashes between the two steps, the old rules may have stayed in use.
func TestEndTimeIsOverestimatedUntilTheChangeEnds(t *testing.T) {
	f := newFixture(t, true)
	f.push = &Rules{DeadLetterTopic: "dead"}
	f.must(f.BeginChange(t.Context(), f.key, &Rules{}))
	f.wantHistory(0, Rules{Until: 1000 + provisionalLifetime.Milliseconds(), DeadLetterTopic: "dead"})

	f.must(f.EndChange(t.Context(), f.key))
	f.wantHistory(0, Rules{Until: 1000 + propagationDelay.Milliseconds(), DeadLetterTopic: "dead"})
}

func TestHistoryIsLimited(t *testing.T) {
	f := newFixture(t, false)
	for range maxHistoryEntries + 2 {
		f.nowMs++
		f.must(f.AddFormerDeadLetterTopic(t.Context(), f.key, "dead"))
	}

	if h := f.history(); len(h.Former) != maxHistoryEntries || h.ForgottenUntil != 1002 {
		t.Fatalf("the history is %+v, want %d entries, forgotten until 1002", h, maxHistoryEntries)
	}

	f.push = &Rules{Filter: keys(strings.Repeat("x", maxHistoryBytes))}
	f.setPush(&Rules{})
	if h := f.history(); len(h.Former) != 0 || h.ForgottenUntil != f.nowMs {
		t.Fatalf("%d entries are left, forgotten until %d, want 0 and %d", len(h.Former), h.ForgottenUntil, f.nowMs)
	}
}

func TestPurgeKeepsFilterValuesThatAreStillInUse(t *testing.T) {
	f := newFixture(t, false)
	f.setPush(&Rules{Filter: keys("anna")})
	f.setPush(&Rules{Filter: keys("ben")})
	f.setPush(&Rules{Filter: keys("ben", "carla")})
	anna, ben := Rules{Until: 3000, Filter: keys("anna")}, Rules{Until: 4000, Filter: keys("ben")}
	f.must(f.PurgeOldFilterValues(t.Context(), "the ID of another topic"))
	f.wantHistory(0, anna, ben)

	f.must(f.PurgeOldFilterValues(t.Context(), f.key.TopicID))
	f.wantHistory(3000, ben)
}

func TestStoredForm(t *testing.T) {
	t.Parallel()
	const stored = `{"forgottenUntil":1,"pushes":[{"until":2,"filter":{"key":["anna"]},"deadLetterTopic":"dead"}]}`
	h := parseHistory([]byte(stored))
	if value, err := h.encode(); err != nil || string(value) != stored {
		t.Errorf("encode = %s, %v, want %s", value, err, stored)
	}
	if h := parseHistory([]byte("{")); h.ForgottenUntil == 0 {
		t.Errorf("an invalid value was parsed as the complete history %+v, want it marked as forgotten", h)
	}
}
