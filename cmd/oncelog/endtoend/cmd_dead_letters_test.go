package endtoend

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestDeadLetterCommands(t *testing.T) {
	t.Parallel()
	h, g := newFaultyHandler(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("dead", 1, openapi.TopicConfig{})
	g.wantOutputContains(0, "source set t --preset standard --secret-file "+writeTempFile(t, commandSecret))
	g.wantOutputContains(0, "push set t shop "+h.URL+" --dead-letter-topic dead --max-attempts 1")

	for _, id := range []string{"evt_0", "evt_1", "evt_2"} {
		sendSignedRequest(t, "POST", g.url+"/hooks/t", id, "text/plain", id)
	}
	g.awaitOpenDeadLetters("t", 3)
	g.wantOutputContains(0, "push delete t shop", "has hidden 3 open dead letters")
	g.wantOutputContains(0, "push set t shop "+h.URL+" --dead-letter-topic dead --max-attempts 1")
	g.wantOutputContains(0, "dead-letters list t shop", "msg_", "500", "no such customer")
	g.wantOutputContains(0, "story t evt_1", "dead-letter", "no such customer")
	g.wantOutputContains(1, "story t evt_9", "unknown-key")
	g.wantOutputContains(1, "story t --idempotency-key evt_1", "unknown-key")

	for _, wrong := range []string{
		"story t", "story t evt_1 --partition 0 --offset 1", "story t --offset 1", "story t evt_1 --owner anna",
		"push resend t shop", "push resend t shop --all --partition 0 --offset 0", "dead-letters dismiss t shop",
		"dead-letters dismiss t shop --partition 0",
	} {
		g.wantOutputContains(2, wrong)
	}

	g.wantOutputContains(1, "push resend t shop --all", "offset 0  failed", "offset 2  failed", "no such customer", "0 of 3")
	g.wantOutputContains(0, "dead-letters dismiss t shop --partition 0 --offset 0 -o json", `{"dismissed":1}`)
	h.repair()
	g.wantOutputContains(0, "push resend t shop --partition 0 --offset 1 -o json", `"offset":1,"result":"accepted"`)
	g.wantOutputContains(0, "push resend t shop --all", "offset 2  accepted")
	g.wantOutputContains(0, "push resend t shop --all", "no dead letter is open")
	g.wantOutputContains(0, "story t --partition 0 --offset 2", "resent", "delivered")
	g.wantOutputContains(0, "story t --partition 0 --offset 0 -o json", `"state":"dismissed"`)
	if accepted, newIDs := h.progress(); accepted != 2 || newIDs != 0 {
		t.Errorf("got %d accepted records and %d new ids, want 2 and 0", accepted, newIDs)
	}
}

// With --key, only the dead letters of that record key are resent or dismissed.
func TestDeadLettersOfOneKey(t *testing.T) {
	t.Parallel()
	h, g := newFaultyHandler(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.createTopic("dead", 1, openapi.TopicConfig{})
	const odd = "zoë+1&key=cus_7"

	for _, key := range []string{"cus_7", "cus_70", odd, "cus_7", "cus_70", odd} {
		g.appendRecords("t", 0, jsonRecord(key, "{}"))
	}
	g.appendRecords("t", 0, textRecord("without a key"))
	g.putPush("t", "shop", openapi.PushRequest{URL: h.URL, DeadLetterTopic: "dead", MaxAttempts: new(1)})
	g.awaitOpenDeadLetters("t", 7)

	first, err := g.client.DeadLetters(t.Context(), "t", "shop", producer.DeadLetterQuery{Key: "cus_7", Page: producer.Page{Limit: 1}})
	if err != nil || first.Open != 2 || first.Items[0].Offset != 0 || first.NextPageToken == nil {
		t.Fatalf("the first page = %+v, %v; want 2 open dead letters, offset 0 and a next page", first, err)
	}
	second, err := g.client.DeadLetters(t.Context(), "t", "shop", producer.DeadLetterQuery{Key: "cus_7", Page: producer.Page{Token: *first.NextPageToken}})
	if err != nil || len(second.Items) != 1 || second.Items[0].Offset != 3 {
		t.Fatalf("the second page = %+v, %v; want only offset 3", second, err)
	}

	if out := g.oncelog("dead-letters", "list", "t", "shop", "--key", odd); strings.Count(out, "msg_") != 2 {
		t.Errorf("got %q, want 2 dead letters", out)
	}

	for _, wrong := range []string{"--key=", "--key a --key b", "--key a --partition 0 --offset 0"} {
		g.wantOutputContains(2, "dead-letters dismiss t shop "+wrong)
		g.wantOutputContains(2, "push resend t shop "+wrong)
	}

	for _, body := range []string{
		`{"key":""}`, `{"key":null}`, `{"key":"","all":true}`, `{"key":"cus_7","all":true}`,
		`{"key":"cus_7","partition":0,"offset":0}`,
	} {
		if got := sendSignedRequest(t, "POST", g.url+"/topics/t/consumers/shop/dead-letters/dismiss", "", "application/json",
			body); got != http.StatusBadRequest {
			t.Errorf("dismissing %s: got status %d, want 400", body, got)
		}
	}

	g.wantOutputContains(0, "dead-letters dismiss t shop -o json --all --key "+odd, `{"dismissed":2}`)
	g.awaitOpenDeadLetters("t", 5) // not those between the two
	h.repair()
	g.wantOutputContains(0, "push resend t shop --key cus_7", "offset 0  accepted", "offset 3  accepted")
	g.wantOutputContains(0, "push resend t shop --key cus_7", `no dead letter with the key "cus_7" is open`)
	g.awaitOpenDeadLetters("t", 3)
}

// Release 0.3 was the first with pushes. Its dead letters can still be resent.
func TestResendLettersOfRelease03(t *testing.T) {
	// It is not parallel, because the fixture's push has a fixed port, which TestReleases uses too.
	f := openFixture(t, "../../../store/bolt/testdata/0.3/stopped.tar.bz2", false)
	pushed, g := f.listenForPush(), f.server
	if pushed == nil {
		t.Skip("the port of the fixture's target is taken")
	}

	g.start()
	g.env = []string{"ONCELOG_TOKEN=" + f.Tokens["root"]}
	g.oncelog("push", "resume", "events", "shop")
	f.expectPush(pushed)
	if out := g.oncelog("push", "resend", "events", "shop", "--all"); strings.Count(out, "accepted") != 2 {
		t.Fatalf("push resend printed %q, want 2 accepted records", out)
	}

	for _, earlier := range f.Push.Earlier {
		if strings.Contains(earlier.Body, "refused") {
			f.Push.Resumed = earlier
			f.expectPush(pushed)
		}
	}
	if len(pushed) > 0 {
		t.Errorf("got the request %+v, want no more", <-pushed)
	}
}

func TestResendThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const letters, partitions, kills = 1000, 4, 10
	h, g := newFaultyHandler(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("t", partitions, openapi.TopicConfig{})
	g.createTopic("dead", 2, openapi.TopicConfig{})

	for partition := range partitions {
		g.appendRecords("t", partition, slices.Repeat([]batch.Record{textRecord("event")}, letters/partitions)...)
	}
	g.putPush("t", "shop", openapi.PushRequest{URL: h.URL, DeadLetterTopic: "dead", MaxAttempts: new(1)})
	g.awaitOpenDeadLetters("t", letters)
	h.repair()

	args := []string{"push", "resend", "t", "shop", "--all", "--url", g.url}
	for kill := 1; kill <= kills; kill++ {
		exited := make(chan int, 1)
		go func() { exited <- runCommand(t.Context(), args, nil, io.Discard, io.Discard) }()
		eventually(t, func() error {
			if accepted, _ := h.progress(); accepted < kill*letters/(2*kills) {
				return fmt.Errorf("only %d records were resent before kill %d", accepted, kill)
			}
			return nil
		})

		g.kill()
		if code := <-exited; code != exitFailure {
			t.Fatalf("kill %d did not interrupt the command: exit code %d", kill, code)
		}
		g.start()
	}

	g.wantOutputContains(0, "push resend t shop --all")
	g.restart(true)
	g.awaitOpenDeadLetters("t", 0)
	if accepted, newIDs := h.progress(); accepted != letters || newIDs != 0 || len(h.accepted) > letters+kills {
		t.Errorf("got %d requests for %d records with %d new ids, want at most %d for %d with none",
			len(h.accepted), accepted, newIDs, letters+kills, letters)
	}
}

func TestKafkaDeadLetters(t *testing.T) {
	k, h := testCluster(t), newFaultyHandler(t)
	flags := []string{
		"--kafka", k.addresses, "--secret-key-file", writeTempFile(t, rand.Text()+rand.Text()), "--push-allow", "127.0.0.1",
	}
	a, b := newServerProcess(t, flags...), newServerProcess(t, flags...)
	topic := "letters-" + rand.Text()
	dead := topic + "-dead"
	k.createTopics(a, 1, topic, dead)
	smallBatches := openapi.PutTopicRequest{TopicConfig: openapi.TopicConfig{MaxBatchBytes: new(int64(2000))}}
	_, err := a.client.UpdateTopic(t.Context(), dead, smallBatches, nil)
	must(t, err)

	large := textRecord(strings.Repeat(rand.Text(), 1000))
	large.Key, large.Headers = []byte("k"), []batch.Header{{Name: "own", Value: "header"}}
	a.appendRecords(topic, 0, textRecord("zero"), large, textRecord("two"), textRecord("three"))
	a.putPush(topic, "shop", openapi.PushRequest{URL: h.URL, DeadLetterTopic: dead, MaxAttempts: new(1)})
	b.awaitOpenDeadLetters(topic, 4)

	stored, err := b.client.Records(t.Context(), dead, 0, producer.Read{})
	if short := fmt.Sprint(stored.Records[1].Headers); err != nil || !strings.Contains(short, "oncelog-omitted true") ||
		strings.Contains(short, "own") {
		t.Fatalf("the large record's dead letter has the headers %s (%v), want oncelog-omitted and not its own",
			short, err)
	}

	h.repair()
	b.wantOutputContains(1, "story "+topic+" evt_1", "unsupported")
	b.wantOutputContains(0, "story "+topic+" --partition 0 --offset 1", "dead-letter", "no such customer")

	b.wantOutputContains(0, "push resend "+topic+" shop --partition 0 --offset 1", "accepted")
	b.wantOutputContains(0, "dead-letters dismiss "+topic+" shop --partition 0 --offset 3 -o json", `{"dismissed":1}`)
	a.awaitOpenDeadLetters(topic, 2)
	a.wantOutputContains(0, "topic trim "+topic+" --before 2")
	a.wantOutputContains(1, "push resend "+topic+" shop --partition 0 --offset 1", "gone")
	a.wantOutputContains(0, "push resend "+topic+" shop --all", "offset 0  accepted", "offset 2  accepted")
	b.restart(true)
	b.awaitOpenDeadLetters(topic, 0)
	b.wantOutputContains(0, "story "+topic+" --partition 0 --offset 2", "resent")
	if accepted, newIDs := h.progress(); accepted != 3 || newIDs != 0 {
		t.Errorf("got %d accepted records and %d new ids, want 3 and 0", accepted, newIDs)
	}

	claims, err := a.client.Claim(t.Context(), topic, "worker", openapi.ClaimRequest{Member: "m"})
	if err != nil {
		t.Fatal(err)
	}
	letter := openapi.AppendRecord{
		ValueText: new("two"), Headers: []openapi.Header{{Name: "oncelog-origin", Value: topic + "/0/2"}},
	}
	if _, err := a.client.Transaction(t.Context(), "letter", openapi.TransactionRequest{
		Appends: []openapi.TransactionAppend{{Topic: dead, Records: []openapi.AppendRecord{letter}}},
		Commits: []openapi.TransactionCommit{{Topic: topic, Consumer: "worker", NextOffset: 3, Generation: claims[0].Generation}},
	}); err != nil {
		t.Fatal(err)
	}

	eventually(t, func() error {
		text, err := b.client.Metrics(t.Context())
		if want := fmt.Sprintf(`oncelog_dead_letters_open{consumer="worker",topic=%q} 1`, topic); err == nil &&
			!bytes.Contains(text, []byte(want)) {
			err = fmt.Errorf("the metrics lack %s", want)
		}
		return err
	})
}
