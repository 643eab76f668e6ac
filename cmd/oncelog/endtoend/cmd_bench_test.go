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

// What the tool counts is what the topic holds.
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
			t.Fatalf("%v: %s", err, out)
		}

		held := g.countRecords(topic, 3)
		a := r.Appends
		if a.Requests < 4 || a.Records != a.Requests*int64(size) || a.Bytes != 100*a.Records || a.Records > held ||
			a.Refused != 0 {
			t.Errorf("%+v of %d records", a, held)
		}
		if a.P50Ms <= 0 || a.P50Ms > a.P99Ms || a.P99Ms > a.LongestMs {
			t.Errorf("%+v", a)
		}
		if r.Reads.Records != held {
			t.Errorf("%d records were read, the topic holds %d", r.Reads.Records, held)
		}
	}
}

// TestBenchClaimsAndNewTopics: both are measured against the appends, and no topic is left behind.
func TestBenchClaimsAndNewTopics(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	out := g.oncelog("bench", "--claims", "--new-topics", "--output", "json", "--duration", "100ms", "--connections",
		"3", "--partitions", "3")
	var r benchReport
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if r.Claims.Requests < 1 || r.Claims.Requests > r.Reads.Records || r.ClaimsRatio <= 0 || r.NewTopics.Requests < 3 ||
		r.NewTopicsRatio <= 0 {
		t.Error(out)
	}

	if left := g.oncelog("topic", "list"); strings.Contains(left, "bench-") {
		t.Error(left)
	}
}

// newRewritingProxy is a proxy in front of the server that may change the nth answer to an append, and
// the others if n is 0.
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

// A server that answers wrongly is found out, whatever its rates are. With one connection
// and a retry of every second batch, the third append is the first retry.
func TestBenchFindsWrongAnswers(t *testing.T) {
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
		"a record is there twice":   {holds(1), atTheEnd},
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
				t.Errorf("%v: %s, want %q", err, out, c.want)
			}
		})
	}
}

// What may pass by itself is counted and sent again, whether it was stored or not. The
// answers come in chunks, as from some proxies.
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
		t.Errorf("%v: %s", err, out)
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
		t.Errorf("%v: %s", err, out)
	}

	cmd := exec.Command("oncelog", args...)
	cmd.Env = append(os.Environ(), "ONCELOG_TOKEN=secret")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := exec.Command("oncelog", args...).CombinedOutput(); err == nil {
		t.Errorf("without a token: %s", out)
	}
}

// Whoever interrupts a run gets what has been measured so far, and no topic is left.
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
		t.Error("nothing is appended")
	}

	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	err := cmd.Wait()
	var r benchReport
	if json.Unmarshal(stdout.Bytes(), &r) != nil || r.Appends == nil || cmd.ProcessState.ExitCode() != exitFailure ||
		!strings.Contains(stderr.String(), "interrupted") {
		t.Errorf("%v: %s%s", err, &stdout, &stderr)
	}
	if topics, err := g.client.Topics(context.Background(), producer.Page{}); err != nil || len(topics.Items) > 0 {
		t.Errorf("topics are left: %+v, %v", topics.Items, err)
	}
}
