package simulation

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// maxFailures is how many failures of one run are printed. One bug often affects hundreds of records.
const maxFailures = 8

// bubbleStart is the time at which the clock of every bubble starts.
var bubbleStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// report collects the steps and the failures of a run.
type report struct {
	mu              sync.Mutex
	steps, failures []string
}

func (r *report) add(list *[]string, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, fmt.Sprintf("%8.3fs  %s", time.Since(bubbleStart).Seconds(), text))
}

// stepf notes something that the test does.
func (r *report) stepf(format string, args ...any) { r.add(&r.steps, fmt.Sprintf(format, args...)) }

// callf notes a request or a call of a handler, if the flag -calls asks for them.
func (r *report) callf(format string, args ...any) {
	if *showCalls {
		r.add(&r.steps, "    "+fmt.Sprintf(format, args...))
	}
}

// failf records a failure. The run continues.
func (r *report) failf(format string, args ...any) {
	r.add(&r.failures, "FAILED: "+fmt.Sprintf(format, args...))
}

// print fails the test if the run has failures.
func (r *report) print(t *testing.T, seed uint64) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.failures); n > 0 {
		t.Errorf("failures: %d\n%s", n, strings.Join(r.failures[:min(n, maxFailures)], "\n"))
	}
	if t.Failed() || *showCalls {
		t.Logf("the steps of seed %d:\n%s", seed, strings.Join(r.steps, "\n"))
		t.Logf("to repeat it: go test ./producer/internal/simulation -seed %d -count 20 -failfast -calls", seed)
	}
}
