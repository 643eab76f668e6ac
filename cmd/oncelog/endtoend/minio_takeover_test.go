package endtoend

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// appendOnce appends a text with itself as the idempotency key, and expects an offset.
func appendOnce(t *testing.T, g *serverProcess, value string, offset int64, duplicate bool) {
	t.Helper()
	ack, err := g.client.AppendBatch(t.Context(), "orders", 0, producer.BatchOptions{IdempotencyKey: value}, textBatch(value))
	if err != nil || *ack.BaseOffset != offset || ack.Duplicate != duplicate {
		t.Fatalf("%s: %+v, %v; want offset %d, duplicate %v", value, ack, err, offset, duplicate)
	}
}

// A server with a history gets a bucket, and then loses its directory.
func TestMinIOKeepsTokensConsumersAndKeys(t *testing.T) {
	p := newMinIOPrefix(t)
	g := newUnstartedServer(t)
	token := strings.TrimSpace(g.oncelog("token", "create", "--data", g.data, "--scope", "admin", "--name", "ops"))
	g.options = []producer.ClientOption{producer.WithToken(token)}
	g.start()
	g.createTopic("orders", 1, openapi.TopicConfig{})
	appendOnce(t, g, "before", 0, false)
	p.wantExit(exitFailure, "in use", "bucket", "init", p.url, "--from", g.data)
	g.stop()
	p.wantExit(exitOK, "has the store of", "bucket", "init", p.url, "--from", g.data)
	wantExit(t, exitFailure, "oncelog bucket leave", "serve", "--data", g.data, "--listen", "127.0.0.1:0")

	g.flags = p.withBucketFlags("--bucket", p.url, "--take-over-after", "0s")
	g.start()
	appendOnce(t, g, "after", 1, false)
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, "1")
	if _, err := g.client.CommitPosition(t.Context(), "orders", "mailer", 0, openapi.CommitRequest{NextOffset: 2}); err != nil {
		t.Fatal(err)
	}

	witness := p.startStandby("--take-over-after", "never")
	later := strings.TrimSpace(g.oncelog("token", "create", "--data", g.data, "--scope", "consume"))
	awaitResponse(t, witness.url+"/version", "401 ")
	withLater := func(g *serverProcess) error {
		client, err := producer.NewClient(g.url, producer.WithToken(later))
		if err != nil {
			return err
		}
		defer client.CloseIdleConnections()
		_, err = client.Version(t.Context())
		return err
	}
	eventually(t, func() error { return withLater(witness) }) // the new token reaches the standby

	g.loseMachine()
	g.start()
	if got := fetchText(g.url + "/topics"); !strings.HasPrefix(got, "401 ") {
		t.Errorf("without a token, got %s, want 401", got)
	}
	if err := withLater(g); err != nil {
		t.Error(err)
	}

	appendOnce(t, g, "before", 0, true)
	appendOnce(t, g, "after", 1, true)
	if ack := s.mustSend(0, 0, "1"); !ack.Duplicate || *ack.BaseOffset != 2 {
		t.Errorf("the producer's retry got %+v, want a duplicate at offset 2", ack)
	}
	if c, err := g.client.Consumer(t.Context(), "orders", "mailer"); err != nil || c.Partitions[0].NextOffset != 2 {
		t.Errorf("Consumer = %+v, %v; want offset 2", c, err)
	}

	// The file comes back, although its lock file shows that it was lost.
	g.oncelog("token", "create", "--data", g.data, "--scope", "consume")
	g.stop()
	if err := os.Remove(filepath.Join(g.data, access.FileName)); err != nil {
		t.Fatal(err)
	}
	g.start()
	if got := fetchText(g.url + "/topics"); !strings.HasPrefix(got, "401 ") {
		t.Errorf("after the loss of the file, a request without a token got %s, want 401", got)
	}
}

// A standby runs no pushes, and a takeover does not pause any.
func TestMinIOStandby(t *testing.T) {
	p := newStoreInMinIO(t)
	in := newInbox(t)
	flags := []string{"--secret-key-file", writeTempFile(t, strings.Repeat("k", 32)), "--push-allow", "127.0.0.1"}
	first := p.startWriter(flags...)
	first.createTopic("orders", 1, openapi.TopicConfig{})
	first.oncelog("push", "set", "orders", "mailer", in.URL, "--secret-file", writeTempFile(t, commandSecret))

	listenFile := filepath.Join(t.TempDir(), "url")
	second := p.startStandby(append(flags, "--listen-file", listenFile)...)
	for path, want := range map[string]string{
		"/livez": "200 ", "/": "200 ", "/topics": `"not-ready"`, "/metrics": `role="standby"} 1`,
	} {
		awaitResponse(t, second.url+path, want)
	}

	appendOnce(t, first, "one", 0, false)
	if got := <-in.got; !strings.HasSuffix(got, " one") {
		t.Errorf("the target got %q, want the record one", got)
	}
	isMissing(t, listenFile)
	p.startStandby().stop()

	first.stop()
	stopped := time.Now()
	awaitResponse(t, second.url+"/readyz", "200 ")
	t.Logf("the takeover after a clean stop took %v", time.Since(stopped).Round(time.Millisecond))
	if text, err := os.ReadFile(listenFile); string(text) != second.url+"\n" {
		t.Errorf("--listen-file has %q, %v; want %s", text, err, second.url)
	}

	appendOnce(t, second, "two", 1, false)
	// This also shows that the standby did not send the first record, and that the push is not paused.
	if got := <-in.got; !strings.HasSuffix(got, " two") {
		t.Errorf("after the takeover, the target got %q, want the record two", got)
	}
}

func TestMinIOMakesNoSecretKey(t *testing.T) {
	g := newStoreInMinIO(t).startWriter("--push-allow", "127.0.0.1")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	wantExit(t, exitFailure, "--secret-key-file", "source", "set", "orders", "--preset", "standard", "--secret-file",
		writeTempFile(t, commandSecret), "--url", g.url)
	isMissing(t, filepath.Join(g.data, webhook.KeyFile))
}

func TestMinIOPage(t *testing.T) {
	testenv.FindChromium(t)
	p := newStoreInMinIO(t)
	writer := p.startWriter("--secret-key-file", writeTempFile(t, strings.Repeat("k", 32)))
	openPage(t, writer).waitForText("#bucket", "Second copy in "+p.url+": up to date")
	page := openPage(t, p.startStandby())
	page.allowFailedRequests.Store(true) // it asks for the topics
	page.waitForText("#sentence", "Standing by.")
	page.waitForText("#bucket", writer.listen)

	writer.createTopic("orders", 1, openapi.TopicConfig{})
	writer.putSource("orders", openapi.SourceSettings{Preset: "standard"})
	page.waitForText("#sentence", "The secret key does not match.") // the standby has none
}

func TestMinIOOutage(t *testing.T) {
	var down atomic.Bool
	g := newStoreInMinIO(t).behindProxy(func(r *http.Response) {
		if down.Load() {
			r.StatusCode = http.StatusServiceUnavailable
		}
	}).startWriter()

	g.createTopic("orders", 1, openapi.TopicConfig{})
	down.Store(true)
	_, err := g.client.AppendBatch(t.Context(), "orders", 0, producer.BatchOptions{IdempotencyKey: "one"}, textBatch("one"))
	if e, ok := errors.AsType[*producer.Error](err); !ok || e.Code != producer.CodeCommitTimeout {
		t.Errorf("at the start of the outage, AppendBatch = %v, want commit-timeout", err)
	}

	awaitResponse(t, g.url+"/readyz", `"not-ready"`)
	awaitResponse(t, g.url+"/metrics", "oncelog_bucket_outage 1")
	down.Store(false)
	awaitResponse(t, g.url+"/readyz", "200 ")
	appendOnce(t, g, "one", 0, true)
}

func TestMinIORestoreAndLeave(t *testing.T) {
	p := newStoreInMinIO(t)
	g := p.startWriter()
	g.createTopic("orders", 1, openapi.TopicConfig{})
	appendOnce(t, g, "one", 0, false)
	time.Sleep(2 * time.Millisecond) // times may be rounded
	between := time.Now().Format(time.RFC3339Nano)
	time.Sleep(2 * time.Millisecond)
	appendOnce(t, g, "two", 1, false)
	wantExit(t, exitFailure, "in use", "bucket", "leave", g.data)
	g.stop()

	before := p.objects()
	then, all := newUnstartedServer(t), newUnstartedServer(t)
	p.wantExit(exitFailure, "before the oldest base", "restore", p.url, then.data, "--at", "2020-01-02T03:04:05Z")
	p.wantExit(exitOK, "restored to", "restore", p.url, then.data, "--at", between)
	p.wantExit(exitOK, "restored to", "restore", p.url, all.data)
	p.wantExit(exitFailure, all.data, "restore", p.url, all.data)
	p.wantExit(exitFailure, all.data, "serve", "--bucket", p.url, "--data", all.data, "--listen", "127.0.0.1:0")
	wantExit(t, exitOK, "has left its bucket", "bucket", "leave", g.data)
	wantExit(t, exitFailure, "no bucket to leave", "bucket", "leave", g.data)
	if after := p.objects(); !slices.Equal(before, after) {
		t.Errorf("the bucket has %v, want %v as before", after, before)
	}

	g.flags = nil
	for server, hasBoth := range map[*serverProcess]bool{then: false, all: true, g: true} {
		server.start()
		appendOnce(t, server, "one", 0, true)
		appendOnce(t, server, "two", 1, hasBoth)
	}

	if err := p.client.RemoveObject(t.Context(), p.bucket, "orders/log/00000000000000000002",
		minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	p.wantExit(exitDamaged, p.url, "restore", p.url, filepath.Join(t.TempDir(), "data"))
	p.wantExit(exitDamaged, p.url, "serve", "--bucket", p.url, "--data", filepath.Join(t.TempDir(), "data"), "--listen",
		"127.0.0.1:0", "--take-over-after", "0s")
}

// Missing credentials, a wrong prefix and a bucket that does not enforce conditional writes are refused, and nothing is
// written.
func TestMinIORefusals(t *testing.T) {
	p := newMinIOPrefix(t)
	data := filepath.Join(t.TempDir(), "data")
	serve := []string{"serve", "--bucket", p.url, "--data", data, "--listen", "127.0.0.1:0"}
	ignoring := p.behindProxy(func(r *http.Response) {
		if r.StatusCode == http.StatusPreconditionFailed {
			r.Body.Close()
			r.StatusCode, r.Header, r.Body = http.StatusOK, http.Header{"Etag": {`"1"`}}, http.NoBody
		}
	})
	stranger := *p
	stranger.credentials = credentialsFile(t, "somebody", "with a wrong secret")

	p.wantExit(exitMissing, "no store", serve...)
	p.wantExit(exitMissing, "no store", "restore", p.url, data)
	p.wantExit(exitMissing, "no-such-bucket", "bucket", "init", "s3://no-such-bucket/orders")
	stranger.wantExit(exitFailure, p.url, "bucket", "init", p.url)
	ignoring.wantExit(exitFailure, "If-None-Match", "bucket", "init", p.url)
	if left := p.objects(); len(left) > 0 {
		t.Errorf("refused commands left the objects %v, want none", left)
	}

	p.wantExit(exitOK, "has an empty store", "bucket", "init", p.url)
	before := p.objects()
	p.wantExit(exitFailure, p.url, "bucket", "init", p.url)
	ignoring.wantExit(exitFailure, "If-None-Match", serve...)
	isMissing(t, data)
	if after := p.objects(); !slices.Equal(before, after) {
		t.Errorf("the bucket has %v, want %v as before", after, before)
	}
}
