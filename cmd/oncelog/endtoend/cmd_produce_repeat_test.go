package endtoend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// It is expensive to compare JSON with a stored value that is formatted differently, so these padded lines are several
// times what the server compares for one request.
func TestProduceComparesLinesBeyondTheServersReadLimit(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	produce := []string{"produce", "t", "--idempotency-key-from", "each:/id", "--missing-key", "store"}

	const lines = 600
	var padded, corrected strings.Builder
	for id := range lines {
		fmt.Fprintf(&padded, `{"id":%d,%100000s"price":0}`+"\n", id, "")
		fmt.Fprintf(&corrected, `{"id":%d,"price":%d}`+"\n", id, (id+1)/lines) // only the last line differs
	}
	g.mustRunWithInput(padded.String(), produce...)
	g.oncelog("topic", "trim", "t", "--partition", "0", "--before", "1")

	code, _, output := g.runWithInput(corrected.String()+"no id\n", produce...)

	for _, want := range []string{
		"line 600 has the idempotency key of a different record",
		"1 record stored in 1 batch, 599 duplicates left out",
		"1 duplicate was left out without a comparison",
		"1 line is not stored",
	} {
		if code == exitOK || !strings.Contains(output, want) {
			t.Errorf("got exit code %d with %q, want a failure with %q", code, output, want)
		}
	}
}
