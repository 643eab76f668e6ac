package endtoend

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/signature"
)

// sendSignedRequest sends a request with a Standard Webhooks signature, and returns the response's status.
func sendSignedRequest(t *testing.T, method, url, id, media, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	sender, err := signature.NewSigner("standard", []string{commandSecret})
	must(t, err)

	sender.Sign(req.Header, id, []byte(body), time.Now())
	if req.Header.Set("Content-Type", media); strings.Contains(url, "/hooks/") {
		req.Host = "tunnel.example"
	}

	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		t.Fatal(err)
	}

	resp.Body.Close()
	return resp.StatusCode
}

func TestTwoCommandsVerifyStoreAndDeliver(t *testing.T) {
	t.Parallel()
	in, secret := newInbox(t), writeTempFile(t, "\ufeff"+commandSecret+"\r\n\r\n")
	g := newServerProcess(t, "--push-allow", "127.0.0.1/32,192.0.2.1", "--hooks-listen", "127.0.0.1:0")
	g.oncelog("source", "set", "payments", "--preset", "standard", "--secret-file", secret)
	g.oncelog("push", "set", "payments", "shop", in.URL, "--secret-file", secret)

	var hooks struct{ Address string }
	if err := g.logs.find("listening for webhooks", &hooks); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]int{"/hooks/payments": 200, "/topics/payments/records": 404, "/hooks/../topics": 404} {
		if got := sendSignedRequest(t, "POST", hooks.Address+path, "evt_1", "text/plain", "one"); got != want {
			t.Errorf("%s on the port for webhooks: %d, want %d", path, got, want)
		}
	}
	in.awaitDelivery("text/plain one")
	if out := g.oncelog("source", "find", "payments", "evt_1"); !strings.Contains(out, "payments") {
		t.Errorf("source find printed %q, want the topic payments", out)
	}
	if code := runCommand(t.Context(), []string{"source", "find", "payments", "evt_2", "--url", g.url}, nil, io.Discard,
		io.Discard); code != 1 {
		t.Errorf("for an unknown event, got exit code %d, want 1", code)
	}

	// If the server crashes during a delivery, it repeats the delivery at once, with the same id.
	in.hangs.Store(true)
	sendSignedRequest(t, "POST", g.url+"/hooks/payments", "evt_2", "text/plain", "two")
	first := in.awaitDelivery("text/plain two")
	in.hangs.Store(false)
	g.restart(true)
	if again := in.awaitDelivery("text/plain two", "text/plain one"); again != first {
		t.Errorf("got the id %s, want %s as before", again, first)
	}

	out := g.oncelog("push", "pause", "payments", "shop") + g.oncelog("push", "show", "payments", "shop")
	if !strings.Contains(out, "request") {
		t.Errorf("got %q, want a push that is paused on request", out)
	}

	g.oncelog("push", "delete", "payments", "shop")
	g.oncelog("source", "delete", "payments")
}

func TestRestoreNeedsTheKeyAndPausesPushes(t *testing.T) {
	t.Parallel()
	in, secret, backup := newInbox(t), writeTempFile(t, commandSecret), filepath.Join(t.TempDir(), "backup")
	g := newServerProcess(t, "--push-allow", "127.0.0.1")
	g.oncelog("source", "set", "t", "--preset", "standard", "--secret-file", secret)
	g.oncelog("push", "set", "t", "c", in.URL, "--secret-file", secret)
	g.oncelog("backup", backup)

	restored := newUnstartedServer(t, "--push-allow", "127.0.0.1")
	g.oncelog("restore", backup, restored.data)
	restored.start()

	if got := sendSignedRequest(t, "POST", restored.url+"/hooks/t", "1", "text/plain", "one"); got != 503 {
		t.Errorf("without the key, got status %d, want 503", got)
	}

	restored.flags = append(restored.flags, "--secret-key-file", filepath.Join(g.data, "secret.key"))
	restored.restart(false)
	if got := sendSignedRequest(t, "POST", restored.url+"/hooks/t", "1", "text/plain", "one"); got != 200 {
		t.Errorf("with the key, got status %d, want 200", got)
	}

	if p, err := restored.client.Push(t.Context(), "t", "c"); err != nil || !p.Paused || *p.PausedBecause != "restored" ||
		len(p.Attempts) > 0 {
		t.Fatalf("Push = %+v, %v; want it paused by the restore, with no attempts", p, err)
	}

	restored.oncelog("push", "resume", "t", "c")
	in.awaitDelivery("text/plain one")
}

func TestForwardSendsWhatArrivedMeanwhile(t *testing.T) {
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	add := func(media, body string) { sendSignedRequest(t, "POST", g.url+"/topics/t/records", "", media, body) }

	forward := func(during func()) string {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var out, problems bytes.Buffer
		exited := make(chan int, 1)
		args := []string{
			"forward", "t", in.URL, "--url", g.url, "--consumer", "c", "--secret-file", writeTempFile(t, commandSecret),
			"--skip-after", "1",
		}
		go func() { exited <- runCommand(ctx, args, nil, &out, &problems) }()
		during()
		if stop(); <-exited != 0 {
			t.Errorf("forward failed: %s", &problems)
		}
		return out.String()
	}

	add("text/plain", "before")
	forward(func() {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
			if _, err := g.client.Consumer(t.Context(), "t", "c"); err == nil {
				break
			}
		}
		add("application/json", ` {"a": 1} `)
		in.awaitDelivery(`application/json  {"a": 1} `)
	})

	add("text/plain", "bad")
	add("", "text")
	out := forward(func() {
		in.awaitDelivery("text/plain bad", `application/json  {"a": 1} `)
		in.awaitDelivery("text/plain; charset=utf-8 text")
		g.restart(false)
		add("image/png", "\x89")
		// The restart may come before the last two records are committed, so they may be repeated.
		in.awaitDelivery("image/png \x89", "text/plain bad", "text/plain; charset=utf-8 text")
	})
	if !strings.Contains(out, "400 Bad Request") || !strings.Contains(out, "skipped") {
		t.Errorf("forward printed %q, want a record skipped after 400 Bad Request", out)
	}

	if code := runCommand(t.Context(), []string{"forward", "absent", in.URL, "--url", g.url}, nil, io.Discard, io.Discard); code != 1 {
		t.Errorf("for an unknown topic, got exit code %d, want 1", code)
	}
}
