package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestWorkerCannotWriteToItsOwnInput(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for _, topic := range []string{"payments", "payments-cards", "invoices", "other"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})

		// consume reads nothing from an empty topic, and so would not be refused.
		if code, _, output := g.runWithInput("0\n", "produce", topic); code != exitOK {
			t.Fatalf("produce %s: got exit code %d with %q", topic, code, output)
		}
	}
	tokenFile := writeTempFile(t, g.createToken("--scope", "consume:payments,produce:invoices"))

	for command, want := range map[string]int{
		"consume payments": exitOK, "produce payments": exitFailure,
		"produce invoices": exitOK, "consume invoices": exitFailure,
		"consume other": exitFailure, "produce other": exitFailure,
		"consume payments-cards": exitFailure,
	} {
		code, _, output := g.runWithInput("1\n", append(strings.Fields(command), "--token-file", tokenFile)...)
		if code != want || strings.Contains(output, "forbidden") != (want == exitFailure) {
			t.Errorf("%s: got exit code %d with %q, want %d", command, code, output, want)
		}
	}

	if got := g.runOnDataDir("token", "list"); !strings.Contains(got, "consume:payments,produce:invoices") {
		t.Errorf("the list is %q, want each scope with its topic", got)
	}
}
