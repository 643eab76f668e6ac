package produce

import (
	"io"
	"testing"
	"testing/synctest"
)

// An element of a JSON array is passed on while the rest of the array is still being written.
func TestValuesAreNotHeldBack(t *testing.T) {
	t.Parallel()
	for _, c := range []Cmd{{Input: "values"}, {IdempotencyKeyFrom: []string{"each:/id"}}} {
		synctest.Test(t, func(t *testing.T) {
			in, out := io.Pipe()
			defer out.Close()
			p := c.startInputReader(in, 100, 0)
			defer close(p.done)

			go func() { _, _ = io.WriteString(out, "[\n{\"id\":1}") }()

			if first := <-p.chunks; len(first.lines) != 1 {
				t.Errorf("the first chunk is %+v, want one line", first)
			}
		})
	}
}
