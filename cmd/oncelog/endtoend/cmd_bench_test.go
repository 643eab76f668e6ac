package endtoend

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// The numbers that bench reports agree with the contents of the topic.
func TestBenchNumbersAgree(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	for size, topic := range map[int]string{1: "single", 7: "batches"} {
		g.oncelog("topic", "create", topic, "--partitions", "3")
		out := g.oncelog("bench", topic, "--output", "json", "--duration", "200ms", "--connections", "4",
			"--record-size", "100B", "--batch-size", strconv.Itoa(size), "--retries", "0.3", fmt.Sprint("--keys=", size == 1))

		var r benchReport
		if err := json.Unmarshal([]byte(out), &r); err != nil {
			t.Fatalf("decoding the report: %v\n%s", err, out)
		}

		held := g.countRecords(topic, 3)
		a := r.Appends
		if a.Requests < 4 || a.Refused != 0 {
			t.Errorf("got %d requests and %d refusals, want at least 4 and none", a.Requests, a.Refused)
		}
		if a.Records != a.Requests*int64(size) || a.Bytes != 100*a.Records {
			t.Errorf("got %+v, want %d records per request and 100 bytes per record", a, size)
		}
		if a.Records > held {
			t.Errorf("got %d appended records, want at most the topic's %d", a.Records, held)
		}
		if a.P50Ms <= 0 || a.P50Ms > a.P99Ms || a.P99Ms > a.LongestMs {
			t.Errorf("got %+v, want 0 < p50 <= p99 <= longest", a)
		}
		if r.Reads.Records != held {
			t.Errorf("bench read %d records, want the topic's %d", r.Reads.Records, held)
		}
	}
}

// Claims and topic creations are measured relative to the appends, and bench leaves no topic behind.
func TestBenchClaimsAndNewTopics(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	out := g.oncelog("bench", "--claims", "--new-topics", "--output", "json", "--duration", "100ms", "--connections",
		"3", "--partitions", "3")
	var r benchReport
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("decoding the report: %v\n%s", err, out)
	}
	if r.Claims.Requests < 1 || r.Claims.Requests > r.Reads.Records || r.ClaimsRatio <= 0 {
		t.Errorf("got %s, want from 1 to %d claims and a positive ratio", out, r.Reads.Records)
	}
	if r.NewTopics.Requests < 3 || r.NewTopicsRatio <= 0 {
		t.Errorf("got %s, want at least 3 new topics and a positive ratio", out)
	}

	if left := g.oncelog("topic", "list"); strings.Contains(left, "bench-") {
		t.Errorf("got the topics %q, want none of bench's", left)
	}
}

// newRewritingProxy returns a proxy that passes each response to change. n counts the appends from 1, and is 0 for
// other requests.
func (g *serverProcess) newRewritingProxy(change func(n int64, r *http.Response, body string) string) *httputil.ReverseProxy {
	g.tb.Helper()
	to, err := url.Parse(g.url)
	if err != nil {
		g.tb.Fatal(err)
	}

	var appends atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}

		n := int64(0)
		if strings.HasSuffix(r.Request.URL.Path, "/batches") {
			n = appends.Add(1)
		}

		changed := change(n, r, string(body))
		r.Body = io.NopCloser(strings.NewReader(changed))
		r.ContentLength = int64(len(changed))
		r.Header.Set("Content-Length", strconv.Itoa(len(changed)))
		return nil
	}

	return proxy
}

// bench detects wrong responses, however fast the server is. With one connection and a retry of every second batch, the
// third append is the first retry.
func TestBenchDetectsWrongResponses(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	nth := func(n int64, old, changed string) func(int64, *http.Response, string) string {
		return func(at int64, _ *http.Response, body string) string {
			if at == n {
				return strings.Replace(body, old, changed, 1)
			}
			return body
		}
	}

	holds := func(more int) func(int64, *http.Response, string) string {
		return func(_ int64, r *http.Response, body string) string {
			var p map[string]any
			if !strings.HasSuffix(r.Request.URL.Path, "/partitions/0") || json.Unmarshal([]byte(body), &p) != nil ||
				p["nextOffset"] == 0.0 {
				return body
			}
			p["nextOffset"] = p["nextOffset"].(float64) + float64(more)
			out, _ := json.Marshal(p)
			return string(out)
		}
	}

	const atTheEnd = "were acknowledged, and it holds"
	for name, c := range map[string]struct {
		change func(int64, *http.Response, string) string
		want   string
	}{
		"a retry is stored again":         {nth(3, `"duplicate":true`, `"duplicate":false`), "that was sent again"},
		"a retry gets another offset":     {nth(3, `"baseOffset":1`, `"baseOffset":2`), "that was sent again"},
		"a new batch is called duplicate": {nth(5, `"duplicate":false`, `"duplicate":true`), "wrong answer to 1 new records"},
		"an offset is given twice": {
			nth(2, `"baseOffset":1,"lastOffset":1`, `"baseOffset":0,"lastOffset":0`), "after offset 0",
		},
		"more offsets than records": {nth(1, `"lastOffset":0`, `"lastOffset":1`), "wrong answer to 1 new records"},
		"the wrong nextSeq":         {nth(1, `"nextSeq":1`, `"nextSeq":2`), "wrong answer to 1 new records"},
		"no offset":                 {nth(1, `"baseOffset"`, `"offset"`), "wrong answer to 1 new records"},
		"a record is lost":          {holds(-1), atTheEnd},

		"a record is there twice": {holds(1), atTheEnd},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewServer(g.newRewritingProxy(c.change))
			defer s.Close()
			duration := "1h"
			if c.want == atTheEnd {
				duration = "50ms"
			}
			out, err := exec.Command("oncelog", "bench", "--url", s.URL, "--duration", duration, "--connections", "1",
				"--retries", "0.5").CombinedOutput()
			if err == nil || !strings.Contains(string(out), c.want) {
				t.Errorf("bench = %v with %q, want a failure with %q", err, out, c.want)
			}
		})
	}
}

// Batches with a retryable error are counted and sent again, whether or not they were stored. The responses are
// chunked, as those of some proxies are.
func TestBenchSendsRefusedBatchesAgain(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	s := httptest.NewServer(g.newRewritingProxy(func(n int64, r *http.Response, body string) string {
		if n > 0 && n <= 3 {
			r.StatusCode = http.StatusGatewayTimeout
			return `{"code":"commit-timeout","retryable":true,"outcome":"unknown"}`
		}
		r.TransferEncoding = []string{"chunked"}
		return body
	}))
	defer s.Close()

	out := g.oncelog("bench", "--url", s.URL, "--output", "json", "--duration", "100ms", "--connections", "2")
	var r benchReport
	if err := json.Unmarshal([]byte(out), &r); err != nil || r.Appends.Refused != 3 || r.Reads == nil {
		t.Errorf("got the report %s (%v), want 3 refused appends and the reads", out, err)
	}
}

// Credentials go with every request, over TLS.
func TestBenchCredentials(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	proxy := g.newRewritingProxy(func(_ int64, _ *http.Response, body string) string { return body })
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			http.Error(w, r.Method+" "+r.URL.Path+" without the token", http.StatusUnauthorized)
			return
		}
		r.Header.Del("Authorization")
		proxy.ServeHTTP(w, r)
	}))
	defer s.Close()

	dir := t.TempDir()
	ca, token := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "token")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(token, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	args := []string{"bench", "--url", s.URL, "--ca-file", ca, "--duration", "50ms", "--connections", "2"}
	if out, err := exec.Command("oncelog", append(args, "--token-file", token)...).CombinedOutput(); err != nil {
		t.Errorf("with --token-file, bench = %v, want success\n%s", err, out)
	}

	cmd := exec.Command("oncelog", args...)
	cmd.Env = append(os.Environ(), "ONCELOG_TOKEN=secret")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("with ONCELOG_TOKEN, bench = %v, want success\n%s", err, out)
	}
	if out, err := exec.Command("oncelog", args...).CombinedOutput(); err == nil {
		t.Errorf("without a token, bench succeeded, want a failure\n%s", out)
	}
}

// An interrupted run reports what it has measured so far, and leaves no topic behind.
func TestBenchInterrupted(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	appended := make(chan struct{})
	s := httptest.NewServer(g.newRewritingProxy(func(n int64, _ *http.Response, body string) string {
		if n == 100 {
			close(appended)
		}
		return body
	}))
	defer s.Close()

	var stdout, stderr bytes.Buffer
	cmd := exec.Command("oncelog", "bench", "--url", s.URL, "--duration", "1h", "--connections", "2", "--output", "json")
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	select {
	case <-appended:
	case <-time.After(startTimeout):
		t.Error("timed out waiting for 100 appends")
	}

	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	err := cmd.Wait()
	var r benchReport
	if json.Unmarshal(stdout.Bytes(), &r) != nil || r.Appends == nil {
		t.Errorf("got %q, want a report of the appends", &stdout)
	}
	if cmd.ProcessState.ExitCode() != exitFailure || !strings.Contains(stderr.String(), "interrupted") {
		t.Errorf("bench = %v with %q, want a failure that mentions the interruption", err, &stderr)
	}
	if topics, err := g.client.Topics(context.Background(), producer.Page{}); err != nil || len(topics.Items) > 0 {
		t.Errorf("Topics = %+v, %v; want none", topics.Items, err)
	}
}
