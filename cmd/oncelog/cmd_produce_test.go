package main

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// An element of a JSON array is passed on while the rest of the array is still being written.
func TestValuesAreNotHeldBack(t *testing.T) {
	t.Parallel()
	for _, c := range []produceCmd{{Input: "values"}, {IdempotencyKeyFrom: "each:/id"}} {
		synctest.Test(t, func(t *testing.T) {
			in, out := io.Pipe()
			defer out.Close()
			p := c.startInputReader(in, 100)
			defer close(p.done)

			go func() { _, _ = io.WriteString(out, "[\n{\"id\":1}") }()

			if first := <-p.chunks; len(first.lines) != 1 {
				t.Errorf("the first chunk is %+v, want one line", first)
			}
		})
	}
}

func TestProduceErrorsNameNoHiddenFlag(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"-i values --raw", "-k , --idempotency-key-from each:/id"} {
		if _, _, err := parseLine("produce t " + flags); err == nil || strings.Contains(err.Error(), "as-text") {
			t.Errorf("%s: got %v, want an error that does not name the hidden --as-text", flags, err)
		}
	}
}
