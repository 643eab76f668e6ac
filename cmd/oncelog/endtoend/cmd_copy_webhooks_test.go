package endtoend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// The trim shifts the offsets of one topic in the copy, but not those of the other. A dead letter whose offset has
// shifted must not cause another record to be resent.
func TestCopyResendsNoOtherRecord(t *testing.T) {
	t.Parallel()
	h := newFaultyHandler(t)
	from, to := newServerProcess(t, "--push-allow", "127.0.0.1"), newServerProcess(t, "--push-allow", "127.0.0.1")
	push := openapi.PushRequest{URL: h.URL, DeadLetterTopic: "dead", MaxAttempts: new(1)}
	from.createTopic("dead", 1, openapi.TopicConfig{})
	for _, topic := range []string{"shifted", "kept"} {
		from.createTopic(topic, 1, openapi.TopicConfig{})
		from.appendRecords(topic, 0, textRecord("old"), textRecord("poison"), textRecord("shipped"))
		from.putPush(topic, "shop", push)
		from.awaitOpenDeadLetters(topic, 3)
		from.wantOutputContains(0, "dead-letters dismiss "+topic+" shop --partition 0 --offset 0")
	}
	from.wantOutputContains(0, "topic trim shifted --before 1")

	to.oncelog("copy", from.url, to.url)

	h.repair()
	push.From = "latest"
	to.putPush("shifted", "shop", push)
	to.putPush("kept", "shop", push)

	to.wantOutputContains(1, "push resend shifted shop --all", "offset 1  gone  the record at this offset is not the dead letter's",
		"offset 2  gone  the dead letter's offset is beyond", "0 of 3")
	to.wantOutputContains(0, "dead-letters list shifted shop", "DIFFERS", "cannot be resent")
	to.wantOutputContains(0, "story shifted --partition 0 --offset 1 -o json", `"state":"passed","letter":null`)
	to.awaitOpenDeadLetters("shifted", 3)

	to.wantOutputContains(0, "push resend kept shop --all", "offset 1  accepted")
	if accepted, newIDs := h.progress(); accepted != 3 || newIDs != 0 {
		t.Errorf("got %d accepted records and %d new ids, want 3 and 0", accepted, newIDs)
	}
}

// copy also reports what its token does not allow it to check.
func TestCopyNamesWhatItLeavesBehind(t *testing.T) {
	t.Parallel()
	from, to := newServerWithAuth(t), newServerProcess(t)
	from.oncelog("source", "set", "hooks", "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
	if status := postGitHubHook(t, from.url+"/hooks/hooks", "secret", "1"); status != http.StatusOK {
		t.Fatalf("the webhook got status %d, want 200", status)
	}

	from.oncelog("consumers", "seek", "hooks", "behind", "--to", "earliest")
	from.oncelog("consumers", "seek", "hooks", "finished", "--to", "latest")
	for _, consumer := range []string{"behind", "finished"} { // the claim makes the admin their owner
		_, err := from.client.Claim(t.Context(), "hooks", consumer, openapi.ClaimRequest{Member: "m", MaxPartitions: new(0)})
		must(t, err)
	}
	from.oncelog("topic", "create", "other", "--label", "two\nlines")

	for _, args := range []string{"produce other", "produce other --name nightly"} {
		importer := from.startCommand(strings.Fields(args)...)
		fmt.Fprintln(importer.in, "line")
		importer.wait(exitOK)
	}

	from.oncelog("topic", "create", "closed")
	from.oncelog("topic", "close", "closed")
	to.createTopic("other", 2, openapi.TopicConfig{})

	wantCopyReport := func(want ...string) {
		t.Helper()
		output := from.startCommand("copy", from.url, to.url).wait(exitOK)
		if _, output, _ = strings.Cut(output, " copied\n"); output != strings.Join(want, "\n")+"\n" {
			t.Errorf("copy printed:\n%swant:\n%s", output, strings.Join(want, "\n"))
		}
	}

	wantCopyReport(
		"Left behind:",
		"closed: the topic is closed, and the copy is open",
		"hooks: the source (preset github)",
		"hooks: the consumer behind, which would get all records again from the copy",
		"hooks: the consumer behind has a lag of 1",
		"hooks: the consumer finished, which would get all records again from the copy",
		`other: the setting label="two\nlines"; the copy has ""`,
		"other: the setting partitions=1; the copy has 2, so record keys go to other partitions",
		"other: the named producer nightly, which would store its whole input again in the copy",
		"Positions are not copied, and closed dead letters are open again in the copy; docs/move.md has the steps.",
	)

	to.oncelog("consumers", "seek", "hooks", "finished", "--to", "latest")
	if output := from.startCommand("copy", from.url, to.url).wait(exitOK); strings.Contains(output, "finished") {
		t.Errorf("copy names a consumer that both servers have:\n%s", output)
	}

	must(t, to.client.DeleteTopic(t.Context(), "hooks"))
	from.env = []string{tokenVariable + "=" + from.createToken("--scope", "consume", "--name", "reader", "--topic-prefix", "hooks")}
	wantCopyReport(
		"Not checked, so more may be left behind:",
		"hooks: sources, pushes, dead letters and other callers' consumers, because the token may not look at them; it needs the scope admin",
		"topics outside the token's prefixes, which it may not look at, and which were not copied",
	)
}

// The record key and the headers of a webhook make these records larger than the topic, or the server, would accept in
// an ordinary append. copy must still copy every record that a source has accepted.
func TestCopyAcceptsOversizedWebhookRecords(t *testing.T) {
	t.Parallel()
	const maxBody = 2 << 20
	from, to := newServerProcess(t, "--max-body-bytes", "2MiB"), newServerProcess(t, "--max-body-bytes", "2MiB")
	limits := map[string]int64{"small": 1000, "large": 4 << 20}
	for topic, limit := range limits {
		from.createTopic(topic, 1, openapi.TopicConfig{MaxBatchBytes: &limit})
		settings := openapi.SourceSettings{
			Preset: "token", Header: "X-Pass", IdempotencyKeyFrom: "header:X-Id", KeepHeaders: []string{"x-long"},
		}
		if _, err := from.client.PutSource(t.Context(), topic, openapi.SourceRequest{
			SourceSettings: settings, Secrets: []string{"sesame"},
		}); err != nil {
			t.Fatal(err)
		}

		for id, size := range map[string]int64{"a": 1, "b": min(limit, maxBody)} {
			r, _ := http.NewRequest("POST", from.url+"/hooks/"+topic, strings.NewReader(strings.Repeat("x", int(size))))
			r.Header = http.Header{"X-Pass": {"sesame"}, "X-Id": {id}, "X-Long": {strings.Repeat("h", 8000)}}
			resp, err := http.DefaultClient.Do(r)
			if err != nil || resp.Body.Close() != nil || resp.StatusCode != 200 {
				t.Fatalf("the webhook got %v, %v; want 200", resp, err)
			}
		}
	}

	to.oncelog("copy", from.url, to.url)
	for topic, limit := range limits {
		expectCopy(t, from, to, topic)
		if got, err := to.client.Topic(t.Context(), topic); err != nil || got.MaxBatchBytes != limit {
			t.Errorf("Topic = %+v, %v; want MaxBatchBytes %d", got, err, limit)
		}
	}
}
