package main

import (
	"bytes"
	"testing"
	"time"
)

func TestLongTransfersReportWithoutATerminal(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	steps := &transferSteps{std: &stdio{err: &out}}
	for _, step := range []string{"loading the base", "replaying the log"} {
		steps.set(step, 1, 3<<20) // too soon for a line
		steps.reported = time.Now().Add(-reportEvery)
		steps.set(step, 2<<20, 3<<20)
	}
	steps.end()
	if want := "oncelog: loading the base: 2 of 3 MiB\noncelog: replaying the log: 2097152 of 3145728 slots\n"; out.String() != want {
		t.Errorf("got %q", &out)
	}
}
