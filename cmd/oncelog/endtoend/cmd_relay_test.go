package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestRelayNeedsOnlyTheScopesOfItsHelp(t *testing.T) {
	t.Parallel()
	source, target := newServerWithAuth(t), newServerWithAuth(t)
	appendText := func(topic, text string) {
		request := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &text}}}
		_, err := source.client.Append(t.Context(), topic, 0, request)
		must(t, err)
	}
	for _, topic := range []string{"orders", "refunds"} {
		source.createTopic(topic, 1, openapi.TopicConfig{})
		appendText(topic, "of "+topic)
	}

	env := []string{tokenVariable + "=" + source.createToken("--scope", "consume", "--name", "relay")}
	targetToken := writeTempFile(t, target.createToken("--scope", "produce", "--name", "relay"))
	args := []string{"relay", source.url, target.url, "orders", "refunds", "--name", "front", "--to-token-file", targetToken}

	refused := startRelay(t, env, args...)
	if code := refused.exitCode(); code != exitFailure || !strings.Contains(refused.output(), "cannot create topic orders") {
		t.Fatalf("without the topics, the exit code is %d, want %d and the advice to create them", code, exitFailure)
	}

	target.createTopic("orders", 1, openapi.TopicConfig{})
	target.createTopic("refunds", 1, openapi.TopicConfig{})
	first := startRelay(t, env, args...)
	target.awaitValues("orders", "of orders\n")
	target.awaitValues("refunds", "of refunds\n")

	// To learn that it was fenced, a relay must be allowed to describe its name.
	startRelay(t, env, args...).awaitOutput("relaying")
	appendText("orders", "more")
	if code := first.exitCode(); code != exitFailure || !strings.Contains(first.output(), "fenced") {
		t.Errorf("the first relay's exit code is %d, want %d and a message that it was fenced", code, exitFailure)
	}
}

func TestRelayRefusesBadNames(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)

	for _, flags := range [][]string{{}, {"--name", "a/b"}, {"--name", strings.Repeat("x", 244)}} {
		r := startRelay(t, nil, append([]string{"relay", g.url, g.url, "orders"}, flags...)...)
		if code := r.exitCode(); code != exitUsage || !strings.Contains(r.output(), "--name") {
			t.Errorf("%q: the exit code is %d, want %d and a message about --name", flags, code, exitUsage)
		}
	}
}

func TestEraseNamesRelayedTopics(t *testing.T) {
	t.Parallel()
	source, target := newServerProcess(t, "--auto-create-topics", "1"), newServerProcess(t)
	source.appendTexts("relayed", "anna")
	source.appendTexts("local", "anna")
	startRelay(t, nil, "relay", source.url, target.url, "relayed", "--name", "front").awaitOutput("relaying")

	output := source.eraseAt("--contains", "anna", "--dry-run")

	if strings.Count(output, "oncelog relay") != 1 || !strings.Contains(output, "relayed has the consumer relay-front") {
		t.Errorf("erase printed %q, want one warning about the topic relayed", output)
	}
}
