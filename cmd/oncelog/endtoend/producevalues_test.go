package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestProduceValues(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	for _, c := range []struct {
		input, flags string
		code         int
		said         string
	}{
		{"[\n {\n  \"id\": 1\n }\n]", "-i values --name n", exitOK, "1 record stored"},
		{"[\n {\n  \"id\": 1\n },\n 2\n]", "-i values --name n", exitOK, "1 line skipped"},
		{`[{"id":3},{"id":3}]`, "--idempotency-key-from each:/id", exitOK, "1 duplicate left out"},
		{`[{"id":3},{}]`, "--idempotency-key-from each:/id", exitFailure, "element 2 of the array, in line 1, has no idempotency key"},
		{"{\"id\":4}\n{\"id\":5,\"price\":NaN}\n", "--idempotency-key-from each:/id", exitFailure, "line 2 is not JSON, which --idempotency-key-from needs: at /price: JSON has no value NaN"},
		{`[{"id":4}, {"id":5,"price":NaN}]`, "--idempotency-key-from each:/id", exitFailure, "element 2 of the array, in line 1, is not valid JSON: at /price: JSON has no value NaN"},
		{`[{"id":4}, {"id":5,"note":"cut o`, "--idempotency-key-from each:/id --missing-key store", exitFailure, "element 2 of the array, in line 1, is not valid JSON"},
		{"[\n1]", "--idempotency-key-from each:digest", exitFailure, "--input values"},
		{"", "-i values --raw", exitUsage, "does not go with"},
	} {
		if code, _, said := g.pipe(c.input, append([]string{"produce", "t"}, strings.Fields(c.flags)...)...); code != c.code || !strings.Contains(said, c.said) {
			t.Errorf("%s, %q: exit %d and %q, want %d and %q", c.flags, c.input, code, said, c.code, c.said)
		}
	}
	if got := g.mustPipe("", "consume", "t", "--raw"); got != "{\"id\":1}\n2\n{\"id\":3}\n{\"id\":4}\n" {
		t.Errorf("the topic has %q", got)
	}
}
