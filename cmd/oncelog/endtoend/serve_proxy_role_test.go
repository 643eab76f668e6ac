package endtoend

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access/certtest"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// askThrough sends a request, and returns the response and its body. Headers have the form "Name: value".
func askThrough(t *testing.T, client *http.Client, method, url string, headers ...string) (*http.Response, string) {
	t.Helper()
	var payload io.Reader
	if method == http.MethodPost {
		payload = strings.NewReader("a record")
	}
	r, err := http.NewRequestWithContext(t.Context(), method, url, payload)
	must(t, err)

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	r.Close = true
	resp, err := client.Do(r)
	must(t, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp, string(body)
}

// awaitStatus waits until the status that a server sends to its page contains some words.
func awaitStatus(t *testing.T, url, words string) {
	t.Helper()
	waitUntil(t, startTimeout, url+" says "+words, func() bool {
		resp, err := http.Get(url + "/events")
		must(t, err)
		defer resp.Body.Close()

		var seen []byte
		for piece := make([]byte, 64<<10); err == nil; {
			var n int
			n, err = resp.Body.Read(piece)
			seen = append(seen, piece[:n]...)
			if _, status, _ := strings.Cut(string(seen), "event: status\n"); strings.Contains(status, "\n") {
				return strings.Contains(status, words)
			}
		}

		return false
	})
}

// TestOneAddressShowsOnlyTheWriter uses the nginx recipe of docs/proxy.md, which tries both servers in turn.
func TestOneAddressShowsOnlyTheWriter(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	flags := newStoreInMockS3(t).withServeFlags("--take-over-after", "15s")
	writer, standby := newUnstartedServer(t, flags...), newUnstartedServer(t, flags...)
	proxy := runProxyRecipe(t, "nginx", 1, "10.0.0.1:8080", writer.listen, "10.0.0.2:8080", standby.listen)
	writer.start()
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")

	for range 4 {
		awaitResponse(t, proxy+"/livez", "200 ")
		if metrics := fetchText(proxy + "/metrics"); !strings.Contains(metrics, `role="writer"} 1`) {
			t.Fatalf("want the writer's metrics, got: %.300s", metrics)
		}
	}
	awaitStatus(t, standby.url, "Standing by.")

	writer.kill()
	_, body := askThrough(t, http.DefaultClient, http.MethodGet, standby.url+"/livez", "Oncelog-Role: writer")
	if !strings.Contains(body, "not-ready") {
		t.Errorf("the standby's /livez for the writer role = %s, want not-ready", body)
	}
	awaitStatus(t, standby.url, `"level":"trouble","sentence":"The writer is silent."`)
	awaitResponse(t, proxy+"/readyz", "200 ")
	awaitStatus(t, proxy, `"level":"attention","sentence":"This server has taken over`)

	standby.restart(false)
	awaitStatus(t, proxy, `"sentence":"Ready."`) // a restart of the writer is not a takeover
}

func TestPageOfAStandbyThatTakesOver(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	testenv.FindChromium(t)
	flags := newStoreInMockS3(t).withServeFlags()
	writer, standby := newServerProcess(t, flags...), newUnstartedServer(t, flags...)
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")

	p := openPage(t, standby)
	p.allowFailedRequests.Store(true) // it asks for the topics
	p.waitForText("#sentence", "Standing by.")

	writer.stop()
	p.waitForText("#sentence", "This server has taken over")
	p.waitForText("#advice", writer.listen)
}

// A standby keeps its own --access-file, so it never learns that the writer has revoked a token.
func TestRevokedTokenFailsBehindOneAddress(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s3 := newStoreInMockS3(t)
	current := filepath.Join(t.TempDir(), "access.json")
	tokens := newUnstartedServer(t)
	bearer := "Authorization: Bearer " + strings.TrimSpace(tokens.oncelog("token", "create", "--access-file", current,
		"--scope", "admin", "--name", "old"))
	stale := writeTempFile(t, string(mustReadFile(t, current)))
	tokens.oncelog("token", "revoke", "--access-file", current, "--name", "old")

	writer := newServerProcess(t, s3.withServeFlags("--access-file", current)...)
	standby := newUnstartedServer(t, s3.withServeFlags("--access-file", stale)...)
	proxy := runProxyRecipe(t, "nginx", 1, "10.0.0.1:8080", writer.listen, "10.0.0.2:8080", standby.listen)
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")
	for range 4 {
		resp, _ := askThrough(t, http.DefaultClient, http.MethodGet, proxy+"/metrics", bearer)
		if resp.StatusCode != http.StatusUnauthorized {
			t.Fatalf("a revoked token got %s, want 401", resp.Status)
		}
	}
}

// The writer and a standby share one address, so the standby may get a request that the writer has already stored.
func TestStoredAppendIsNeverCalledNotApplied(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	flags := newStoreInMockS3(t).withServeFlags()
	writer, standby := newServerProcess(t, flags...), newUnstartedServer(t, flags...)
	writer.createTopic("t", 1, openapi.TopicConfig{})
	standby.launch()
	awaitResponse(t, standby.url+"/readyz", "is a standby")

	// To nginx, this is a writer that dies after it has stored the append.
	target, err := url.Parse(writer.url)
	must(t, err)
	var stored atomic.Int64
	forward := httputil.NewSingleHostReverseProxy(target)
	dying := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		resp := httptest.NewRecorder()
		if forward.ServeHTTP(resp, r); resp.Code == http.StatusOK {
			stored.Add(1)
		}
		panic(http.ErrAbortHandler)
	}))
	defer dying.Close()
	proxy := runProxyRecipe(t, "nginx", 1, "10.0.0.1:8080", dying.Listener.Addr().String(), "10.0.0.2:8080", standby.listen)

	var bodies string
	for range 4 {
		_, body := askThrough(t, http.DefaultClient, http.MethodPost, proxy+"/topics/t/records")
		bodies += body
	}
	if n := stored.Load(); n != 4 {
		t.Errorf("got %d stored appends, want 4", n)
	}
	if strings.Contains(bodies, "not-applied") || !strings.Contains(bodies, `"outcome":"unknown"`) {
		t.Errorf("got responses %s, want the outcome unknown, and never not-applied", bodies)
	}
}

// TestNginxPassesLongCursorsAndTheScheme tries both recipes behind TLS.
func TestNginxPassesLongCursorsAndTheScheme(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t, "--durable-streams")
	g.createTopic("wide", 1024, openapi.TopicConfig{})
	ca, cert, key := certtest.NewCA(t, "ca"), filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	ca.Server().Write(t, cert, key)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}}, Timeout: time.Minute}

	// To get a cursor with large offsets from the server would take millions of records.
	first, _ := askThrough(t, http.DefaultClient, http.MethodGet, g.url+"/topics/wide/records", "Accept: application/x-ndjson")
	long := withLargestOffsets(t, first.Header.Get("Next-Cursor"))
	target, err := url.Parse(g.url)
	must(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ModifyResponse = func(r *http.Response) error {
		r.Header.Set("Next-Cursor", long)
		return nil
	}
	front := httptest.NewServer(forward)
	defer front.Close()
	upstream := front.Listener.Addr().String()

	for recipe, prefix := range []string{"/log", ""} {
		address := reserveAddress(t)
		runProxyRecipe(t, "nginx", recipe, "127.0.0.1:8080", upstream, "10.0.0.1:8080", upstream, "10.0.0.2:8080", upstream,
			"location /",
			fmt.Sprintf("listen %s ssl; ssl_certificate %s; ssl_certificate_key %s;\nlocation /", address, cert, key))
		public := "https://" + address + prefix
		awaitResponse(t, "http://"+address, "400 ") // nginx listens, and wants TLS

		resp, _ := askThrough(t, client, http.MethodGet, public+"/topics/wide/records")
		if resp.Header.Get("Next-Cursor") != long {
			t.Errorf("recipe %d: got %s without the long Next-Cursor", recipe, resp.Status)
		}

		_, body := askThrough(t, client, http.MethodGet, public+"/topics/wide/records?cursor="+long)
		if !strings.Contains(body, `"code":`) {
			t.Errorf("recipe %d: a long cursor does not reach the server: %s", recipe, body)
		}

		stream := fmt.Sprintf("%s/v1/stream/chat/%d", public, recipe)
		if resp, _ := askThrough(t, client, http.MethodPut, stream); resp.Header.Get("Location") != stream {
			t.Errorf("recipe %d: got %s with Location %q, want %q", recipe, resp.Status, resp.Header.Get("Location"), stream)
		}
	}
}

// withLargestOffsets returns the longest cursor that a topic with 1,024 partitions can have.
func withLargestOffsets(t *testing.T, cursor string) string {
	t.Helper()
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	must(t, err)
	b = b[:len(b)-1024-crc32.Size] // each offset is 0, and takes one byte
	for range 1024 {
		b = binary.AppendUvarint(b, 1<<53-1)
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}
