package endtoend

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// growBehindConsumer creates the topic "orders", whose added partition 1 waits for the consumer "stock" to process the
// two records of partition 0.
func growBehindConsumer(g *serverProcess) {
	g.tb.Helper()
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendRecords("orders", 0, textRecord("placed"), textRecord("paid"))
	g.oncelog("consumers", "seek", "orders", "stock", "--to", "earliest")
	g.wantOutputMatches(0, "topic update orders --partitions 2", `"stock" is behind.* oncelog consumers show orders stock`)
	g.appendRecords("orders", 1, textRecord("cancelled"))
}

func TestCommandsSayWhichPartitionWaits(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	growBehindConsumer(g)
	g.restart(true)

	g.wantOutputMatches(0, "consumers show orders stock", `WAITS_FOR`, `\n1 .* partition 0 to reach offset 2\n`)
	g.wantOutputMatches(0, "story orders --partition 1 --offset 0", `waiting .*waits until partition 0 reaches offset 2`)

	g.oncelog("consumers", "seek", "orders", "stock", "--partition", "0", "--to", "2")
	if out := g.oncelog("consumers", "show", "orders", "stock"); strings.Contains(out, "WAITS_FOR") {
		t.Errorf("after the wait, consumers show prints:\n%s", out)
	}
}

func TestPushShowSaysWhichPartitionWaits(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--push-allow", "127.0.0.1/32")
	growBehindConsumer(g)
	target := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(target.Close)
	g.oncelog("push", "set", "orders", "stock", target.URL)

	g.wantOutputMatches(0, "push show orders stock", `WAITS_FOR`, `
1 .* partition 0 to reach offset 2
`)
	g.wantOutputMatches(0, "push show orders stock --output json", `"waitsFor": ?\{\s*"partition": ?0,\s*"offset": ?2`)
}

func TestTopicUpdateSpeaksOnlyOfAWaitOrALostOrder(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	growSilently := func(partitions string) {
		t.Helper()
		if code, _, stderr := g.runWithInput("", "topic", "update", "orders", "--partitions", partitions); code != 0 || stderr != "" {
			t.Fatalf("with %s partitions, got the exit code %d and %q, want silent success", partitions, code, stderr)
		}
	}

	growSilently("3") // the topic is empty
	g.appendRecords("orders", 0, textRecord("placed"))
	growSilently("6") // it has no consumer

	g.oncelog("consumers", "seek", "orders", "stock", "--to", "earliest")
	growSilently("6")
	g.wantOutputMatches(exitFailure, "topic update orders --partitions 7", `"stock" is behind.* such as 12`)

	g.oncelog("consumers", "delete", "orders", "stock")
	g.wantOutputMatches(0, "topic update orders --partitions 7", `7 is not a multiple of 6`)
}
