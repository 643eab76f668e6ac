package endtoend

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// forwardCommand is a running oncelog forward for the topic t and the consumer c.
type forwardCommand struct {
	t      *testing.T
	output string // a file, which a test can read while the command writes to it
}

func startForward(t *testing.T, g *serverProcess, target string, flags ...string) *forwardCommand {
	t.Helper()
	f := &forwardCommand{t: t, output: filepath.Join(t.TempDir(), "output")}
	out, err := os.Create(f.output)
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	exited := make(chan int, 1)
	args := append([]string{"forward", "t", target, "--url", g.url, "--secret-file", writeTempFile(t, commandSecret)}, flags...)
	if !slices.Contains(flags, "--consumer") {
		args = append(args, "--consumer", "c")
	}
	go func() { exited <- runCommand(ctx, args, nil, out, out) }()
	t.Cleanup(func() {
		defer out.Close()
		if stop(); <-exited != exitOK {
			text, _ := os.ReadFile(f.output)
			t.Errorf("forward has failed:\n%s", text)
		}
	})

	f.awaitOutput("forwarding t")
	return f
}

func (f *forwardCommand) awaitOutput(text string) {
	f.t.Helper()
	eventually(f.t, func() error {
		all, err := os.ReadFile(f.output)
		if err != nil {
			return err
		}
		return errorUnless(strings.Contains(string(all), text), "forward printed %q, want %q in it", all, text)
	})
}

func TestForwardSkipsNothingAfterARestore(t *testing.T) {
	t.Parallel()
	in, g, backup := newInbox(t), newServerProcess(t), filepath.Join(t.TempDir(), "backup")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("before"))
	g.oncelog("backup", backup) // without the consumer

	startForward(t, g, in.URL)
	g.appendRecords("t", 0, textRecord("lost"), textRecord("lost"))
	in.awaitDelivery(textContentTypePrefix + "lost")
	g.stop()

	// It gets a record at another address, before forward can create its consumer again.
	restored := newUnstartedServer(t)
	g.oncelog("restore", backup, restored.data)
	restored.start()
	restored.appendRecords("t", 0, textRecord("after"))
	restored.stop()
	g.data, restored.data = restored.data, g.data
	g.start()
	in.awaitDelivery(textContentTypePrefix+"after", textContentTypePrefix+"lost")
}

func TestTwoForwardsSendEachRecordOnce(t *testing.T) {
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t)
	g.createTopic("t", 4, openapi.TopicConfig{})

	startForward(t, g, in.URL)
	startForward(t, g, in.URL)

	for n := range 24 {
		g.appendRecords("t", n%4, textRecord(fmt.Sprint(n)))
		in.awaitDelivery(textContentTypePrefix + fmt.Sprint(n))
	}
}

func TestStoryOfARecordThatForwardSkipped(t *testing.T) {
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	startForward(t, g, in.URL, "--skip-after", "1")
	g.appendRecords("t", 0, textRecord("first"), textRecord("bad"), textRecord("last"))
	in.awaitDelivery(textContentTypePrefix+"last", textContentTypePrefix+"first", textContentTypePrefix+"bad")

	for offset, want := range []string{"handled", "skipped"} {
		if story := g.oncelog("story", "t", "--partition", "0", "--offset", fmt.Sprint(offset)); !strings.Contains(story, want) {
			t.Errorf("record %d is not %s:\n%s", offset, want, story)
		}
	}
}

func TestForwardFollowsANewTopicOfTheSameName(t *testing.T) {
	testrun.Long(t) // it waits for the next claim
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	f := startForward(t, g, in.URL)
	g.appendRecords("t", 0, textRecord("old"))
	in.awaitDelivery(textContentTypePrefix + "old")

	if err := g.client.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("new"))
	id := in.awaitDelivery(textContentTypePrefix + "new")

	f.awaitOutput("created again")

	// The id is the record's permanent one, and is not derived from the old topic's id.
	g.oncelog("consumers", "seek", "t", "c", "--to", "earliest")
	startForward(t, g, in.URL)
	if again := in.awaitDelivery(textContentTypePrefix + "new"); again != id {
		t.Errorf("got the id %s, want %s as before", again, id)
	}
}

func TestForwardReportsFencingAndTrims(t *testing.T) {
	testrun.Long(t) // it waits for retries
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	in.hangs.Store(true)
	f := startForward(t, g, in.URL, "--timeout", "6s")
	g.appendRecords("t", 0, textRecord("slow"), textRecord("bad"), textRecord("trimmed"), textRecord("last"))
	in.awaitDelivery(textContentTypePrefix + "slow")
	in.hangs.Store(false)

	g.oncelog("consumers", "seek", "t", "c", "--to", "4") // with nothing to claim, only a commit can show that
	f.awaitOutput("fenced")
	g.oncelog("consumers", "seek", "t", "c", "--to", "1")

	in.awaitDelivery(textContentTypePrefix + "bad")
	g.oncelog("topic", "trim", "t", "--before", "3")
	in.awaitDelivery(textContentTypePrefix+"last", textContentTypePrefix+"bad")
	f.awaitOutput("2 records were deleted")
}

func TestForwardTrustsAPrivateAuthority(t *testing.T) {
	t.Parallel()
	target := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(target.Close)
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord("a"))

	startForward(t, g, target.URL, "--from", "earliest", "--consumer", "other").awaitOutput("--ca-file")

	authority := writeTempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: target.Certificate().Raw})))
	startForward(t, g, target.URL, "--from", "earliest", "--ca-file", authority).awaitOutput("200 OK")
}
