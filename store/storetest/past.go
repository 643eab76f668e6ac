package storetest

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/position"
	"github.com/oncelog/oncelog/store/offsets"
)

func testPast(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"seeks":   pastSeeks,
		"start":   pastStart,
		"trimmed": pastTrimmed,
		"bounded": pastBounded,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("consumers", "done")
			test(e)
		})
	}
}

// recalls returns a letter for each offset below an end: h if it was handled, - if it was not, and ? if that is unknown.
func (w *worker) recalls(end int64) string {
	w.t.Helper()
	c, err := w.Consumer(w.ctx, w.p.Topic, "c")
	if err != nil {
		w.t.Fatal(err)
	}
	var letters []byte
	for offset := range end {
		switch handled, known := c.Partitions[0].Handled(offset); {
		case handled:
			letters = append(letters, 'h')
		case known:
			letters = append(letters, '-')
		default:
			letters = append(letters, '?')
		}
	}
	return string(letters)
}

func (w *worker) remembers(want string) {
	w.t.Helper()
	if got := w.recalls(int64(len(want))); got != want {
		w.t.Fatalf("the past is %s, want %s", got, want)
	}
}

// pastSeeks: a seek skips only what was not done, and no later seek makes a handled record a skipped one.
func pastSeeks(e *env) {
	w := e.working(10)
	e.committed(w.progress(2, "3-4,8"))
	w.seek(6)
	w.remembers("hh-hh---h-")
	w.seek(1) // which clears the done offsets
	w.seek(10)
	if e.f.Reopen != nil {
		e.restart(true)
	}
	w.remembers("hh-hh---h-")
	w.seek(5)
	w.claims(5, "")
	e.committed(w.progress(6, ""))
	e.committed(store.PositionCommit{Partition: w.p, Consumer: "c", NextOffset: 7, Handled: true})
	e.committed(store.PositionCommit{Partition: w.p, Consumer: "c", NextOffset: 10})
	w.remembers("hh-hhhh-h-")
}

// pastStart: a consumer has skipped what lies before its start, whether a claim or a seek has created it.
func pastStart(e *env) {
	w := &worker{env: e, p: e.filled(1, 5)}
	late := claim(w.p, "c", "m")
	late.Start = []int64{3}
	w.lease = e.leased(late, 3)
	w.remembers("-----")
	e.committed(w.progress(4, ""))
	w.remembers("---h-")

	w = &worker{env: e, p: e.filled(1, 5)}
	w.seek(4)
	w.remembers("-----")
}

// pastTrimmed: a commit passes the records that were trimmed while they waited, but they were not handled.
func pastTrimmed(e *env) {
	w := e.working(10)
	e.committed(w.progress(1, "3"))
	e.trim(w.p, 6, 6)
	w.claims(6, "3")
	e.committed(w.progress(8, ""))
	w.remembers("h--h--hh--")
}

// pastBounded: what the engine forgets is unknown, and never counts as handled or as skipped.
func pastBounded(e *env) {
	const ranges = position.PastRanges + 5
	w := e.working(2 * ranges)
	for next := int64(0); next < 2*ranges; {
		var odd []offsets.Range
		for offset := next + 1; offset < 2*ranges && len(odd) < offsets.MaxRanges; offset += 2 {
			odd = append(odd, offsets.Range{First: offset, Last: offset})
		}
		w.claims(next, "")
		e.committed(w.progress(next, offsets.Of(odd...).String()))
		next += 2 * int64(len(odd))
		w.seek(next)
	}
	kept := position.PastRanges
	if _, clustered := store.As[store.Clustered](e.engine); clustered {
		kept = position.FewPastRanges
	}
	w.remembers(strings.Repeat("??", ranges-kept) + strings.Repeat("-h", kept))
}
