package testenv

import (
	"errors"
	"runtime"
	"sync"
	"testing"
)

// recordedTest notes how a test would have ended.
type recordedTest struct {
	testing.TB

	outcome string
}

func (r *recordedTest) Skipf(string, ...any)  { r.end("skipped") }
func (r *recordedTest) Fatalf(string, ...any) { r.end("failed") }

func (r *recordedTest) end(outcome string) {
	r.outcome = outcome
	runtime.Goexit()
}

func outcomeOf(t *testing.T, test func(*recordedTest)) string {
	t.Helper()
	r := &recordedTest{TB: t, outcome: "ran"}
	var running sync.WaitGroup
	running.Go(func() { test(r) })
	running.Wait()
	return r.outcome
}

func TestUnmetNeedSkipsATestButFailsItInCI(t *testing.T) {
	for name, c := range map[string]struct {
		variable string
		test     func(*recordedTest)
	}{
		"missing program": {requireProgramsEnvVar, func(r *recordedTest) { NeedPrograms(r, "go", "no-such-program") }},
		"old program":     {requireProgramsEnvVar, func(r *recordedTest) { NeedVersion(r, "Go 9", "go", "-no-such-flag") }},
		"refused mount":   {requireMountsEnvVar, func(r *recordedTest) { NeedMount(r, errors.New("not permitted")) }},
	} {
		for value, want := range map[string]string{"": "skipped", "1": "failed"} {
			t.Setenv(c.variable, value)
			if got := outcomeOf(t, c.test); got != want {
				t.Errorf("%s with %s=%s: the test has %s, want %s", name, c.variable, value, got, want)
			}
		}
	}
}

func TestMetNeedsLetATestRun(t *testing.T) {
	got := outcomeOf(t, func(r *recordedTest) {
		NeedPrograms(r, "go")
		NeedVersion(r, "Go", "go", "version")
		NeedMount(r, nil)
	})

	if got != "ran" {
		t.Errorf("the test has %s, want it to run", got)
	}
}
