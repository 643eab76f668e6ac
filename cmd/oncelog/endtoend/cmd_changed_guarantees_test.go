package endtoend

import (
	"bytes"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// wantNoMention runs a command line that must succeed, and whose messages must not contain text.
func (g *serverProcess) wantNoMention(line, text string) {
	g.tb.Helper()
	if code, _, stderr := g.runWithInput("", strings.Fields(line)...); code != exitOK || strings.Contains(stderr, text) {
		g.tb.Errorf("%s: got exit code %d and %q, want success and no mention of %q", line, code, stderr, text)
	}
}

func TestKeyExpirySaysThatStoredKeysKeepTheirTime(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	g.wantOutputContains(0, "topic update t --key-expiry 400d", "stored keys keep their time")
	g.wantNoMention("topic update t --retention 400d", "keys")
}

func TestKeyExpirySaysThatSevenDaysIsTheDefault(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)

	g.wantOutputContains(0, "topic create t --key-expiry 7d", "is the default")
	g.wantNoMention("topic update t --key-expiry 8d", "default")
	g.wantOutputContains(0, "topic update t --key-expiry 168h", "is the default")
}

func TestTrimSaysThatItKeepsTheIdempotencyKeys(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendTexts("t", "a")

	g.wantOutputContains(0, "topic trim t --before latest", "keeps the idempotency keys")
}

func TestBackwardSeekSaysThatResultsAreStoredAgain(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendTexts("t", "a", "b")

	g.wantNoMention("consumers seek t invoicer --to latest", "results")
	g.wantOutputContains(0, "consumers seek t invoicer --to earliest", "stores the results of those records again")
}

func TestCopyNamesThePartitionsWithOtherOffsets(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 4, openapi.TopicConfig{})
	for _, partition := range []string{"0", "1", "2"} {
		from.mustRunWithInput("a\nb\nc\n", "produce", "t", "--partition", partition)
	}
	from.oncelog("topic", "trim", "t", "--partition", "0", "--before", "1")
	from.oncelog("topic", "erase", "t", "--partition", "2", "--offset", "1")

	for _, run := range []string{"the first run", "a run with nothing to copy"} {
		var output bytes.Buffer
		code := runCommand(t.Context(), []string{"copy", from.url, to.url}, nil, &output, &output)
		if want := "\nt/0, t/2: the copy has other offsets"; code != exitOK || !strings.Contains(output.String(), want) {
			t.Errorf("%s: got exit code %d and %q, want success and %q", run, code, &output, want)
		}
	}
}

func TestChangedDeadLetterTopicSaysWhatItHides(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--push-allow", "127.0.0.1")
	makeDeadLetters(t, g, 2)
	g.createTopic("other", 1, openapi.TopicConfig{})
	push, err := g.client.Push(t.Context(), "payments", "shop")
	must(t, err)

	const undo = "--dead-letter-topic=payments-failed"
	g.wantNoMention("push update payments shop --concurrency 2", "hidden")
	g.wantNoMention("push update payments shop "+undo, "hidden")

	for _, change := range []string{
		"push update payments shop --dead-letter-topic other",
		"push update payments shop --clear dead-letter-topic",
		"push set payments shop " + push.Target + " --dead-letter-topic other --replace",
	} {
		g.wantOutputContains(0, change, "has hidden 2 open dead letters", undo)
		g.wantNoMention("push update payments shop "+undo, "hidden")
		g.awaitOpenDeadLetters("payments", 2)
	}
}

func TestTopicDeleteSaysHowManyDeadLettersItHides(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"payments", "payments-failed"} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			g := newServerProcess(t, "--push-allow", "127.0.0.1")
			makeDeadLetters(t, g, 3)
			g.oncelog("dead-letters", "dismiss", "payments", "shop", "--partition", "0", "--offset", "0")

			g.createTopic("other", 1, openapi.TopicConfig{})
			g.appendTexts("other", "a")
			g.oncelog("consumers", "seek", "other", "worker", "--to", "earliest")
			g.wantNoMention("topic delete other", "hidden")

			g.wantOutputContains(0, "topic delete "+topic, "has hidden 2 open dead letters")
		})
	}
}

func TestDeletingAStreamWithTheScopeProduceSpeaksOfNoDeadLetters(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t, "--stream-prefix", "chat.")
	asWriter := " --token-file " + writeTempFile(t, g.createToken("--scope", "produce:chat."))

	g.wantOutputContains(0, "topic create chat.1"+asWriter)
	g.wantNoMention("topic delete chat.1"+asWriter, "dead letter")
}
