package endtoend

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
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

	// A relay in the opposite direction must see the first one's bookmarks, although its tokens have another name.
	env = []string{tokenVariable + "=" + target.createToken("--scope", "consume", "--name", "back")}
	sourceToken := writeTempFile(t, source.createToken("--scope", "produce", "--name", "back"))
	startRelay(t, env, "relay", target.url, source.url, "orders", "--name", "back", "--to-token-file", sourceToken).
		wantFailure("relaying it back would multiply")
}

func TestRelaysAdviceForARefusedRecordWorks(t *testing.T) {
	t.Parallel()
	source, target := newServerProcess(t), newServerProcess(t, "--max-body-bytes", "65536")
	source.createTopic("orders", 1, openapi.TopicConfig{})
	target.createTopic("orders", 1, openapi.TopicConfig{MaxBatchBytes: new(int64(1000))})
	skipped, kept := strings.Repeat("x", 900_000), strings.Repeat("y", 2000)
	source.appendTexts("orders", "a", skipped, kept)

	r := startRelay(t, nil, "relay", source.url, target.url, "orders", "--name", "front")
	r.wantFailure("the record at offset 1,")
	if n := strings.Count(r.output(), "start the target with --max-body-bytes"); n != 2 {
		t.Errorf("the relay names --max-body-bytes %d times, want it in a warning and in the error", n)
	}
	if saved := r.runAdvice("consume"); !strings.Contains(saved, skipped) || strings.Count(saved, "\n") != 1 {
		t.Errorf("the saved output is %.200q, want only the refused record", saved)
	}
	r.runAdvice("topic erase")

	r.start()
	r.wantFailure("the record at offset 2,")
	r.runAdvice("topic update")

	r.start()
	target.awaitValues("orders", "a\n"+kept+"\n")
}

func TestKafkaRelayOfLargeAndRefusedRecords(t *testing.T) {
	k := testCluster(t)
	source, gateway := newServerProcess(t), k.startGateway()
	newTopic := func() string {
		topic := "relayed-" + rand.Text()
		source.createTopic(topic, 1, openapi.TopicConfig{})
		t.Cleanup(func() { _ = gateway.client.DeleteTopic(context.Background(), topic) }) // a failed test may lack it
		return topic
	}

	// A topic that the relay creates takes the largest record that the source does.
	topic, largest := newTopic(), incompressibleText(1, 1<<20)
	source.appendTexts(topic, largest)
	startRelay(t, nil, "relay", source.url, gateway.url, topic, "--name", topic).awaitOutput("relaying")
	gateway.awaitValues(topic, largest+"\n")

	// A compacted topic refuses a record without a key, and Kafka's default limit is too low for the largest record.
	topic = newTopic()
	_, err := kadm.NewClient(k.client).CreateTopic(t.Context(), 1, -1, map[string]*string{"cleanup.policy": new("compact")}, topic)
	must(t, err)
	source.appendRecords(topic, 0, jsonRecord("a", "1"), jsonRecord("b", "2"), textRecord("no key"), jsonRecord("c", "3"))
	source.appendRecords(topic, 0, batch.Record{Key: []byte("d"), Value: []byte(largest[1:]), ValueForm: batch.FormText})

	r := startRelay(t, nil, "relay", source.url, gateway.url, topic, "--name", topic)
	r.wantFailure("the record at offset 2,")
	gateway.awaitValues(topic, "1\n2\n")
	r.runAdvice("topic erase")

	r.start()
	r.wantFailure("the record at offset 4,")
	r.runAdvice("topic update")

	r.start()
	gateway.awaitValues(topic, "1\n2\n3\n"+largest[1:]+"\n")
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
