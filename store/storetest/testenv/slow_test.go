package testenv

import (
	"flag"
	"testing"
)

func TestSlowTestRunsOnlyOnRequest(t *testing.T) {
	for _, c := range []struct{ all, long, run, bench, want string }{
		{want: "skipped"},
		{all: "1", want: "ran"},
		{long: "1", want: "ran"},
		{run: "TestMixed", want: "ran"},
		{bench: "Append", want: "ran"},
	} {
		t.Setenv(allEnvVar, c.all)
		t.Setenv(longEnvVar, c.long)
		setFlag(t, "test.run", c.run)
		setFlag(t, "test.bench", c.bench)

		if got := outcomeOf(t, func(r *recordedTest) { Slow(r) }); got != c.want {
			t.Errorf("%+v: the test has %s", c, got)
		}
	}
}

// setFlag changes a flag until the test ends.
func setFlag(t *testing.T, name, value string) {
	t.Helper()
	set := func(value string) {
		if err := flag.Set(name, value); err != nil {
			t.Error(err)
		}
	}

	before := flag.Lookup(name).Value.String()
	t.Cleanup(func() { set(before) })
	set(value)
}
