package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// TestConsumeAsConsumer expects two workers to print each line once, and a later run to go on
// where they have stopped, also after the server was killed.
func TestConsumeAsConsumer(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 3, openapi.TopicConfig{})

	produce := func(from, to int) (lines []string) {
		for n := from; n < to; n++ {
			p := g.startCommand("produce", "t", "--partition", fmt.Sprint(n%3))
			line := fmt.Sprint("line ", n)
			fmt.Fprintln(p.in, line)
			p.wait(exitOK)
			lines = append(lines, line+"\n")
		}
		return lines
	}

	expect := func(want []string, args ...string) {
		t.Helper()
		c := g.startCommand(append([]string{"consume", "t", "--consumer", "billing"}, args...)...)
		var got []string
		for range want {
			line, err := c.out.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, line)
		}

		c.interrupt(exitOK)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("consume printed %q, want %q", got, want)
		}
	}

	expect(produce(0, 6), "--workers", "2")
	more := produce(6, 9)
	g.restart(true)
	expect(more)
	expect([]string{produce(9, 10)[0]}, "--output", "value")

	at, err := g.client.Consumer(t.Context(), "t", "billing")
	if err != nil || at.Lag != 0 || at.Held != 0 {
		t.Errorf("Consumer = %+v, %v; want no lag and no held partition", at, err)
	}

	json := g.startCommand("consume", "t", "--consumer", "other", "--from", "-1", "--output", "json")
	for range 3 {
		line, err := json.out.ReadString('\n')
		if err != nil || !strings.HasPrefix(line, `{"partition":`) || !strings.Contains(line, `"valueText":"line `) {
			t.Errorf("got the line %q, %v; want a record as JSON", line, err)
		}
	}
	json.interrupt(exitOK)
}
