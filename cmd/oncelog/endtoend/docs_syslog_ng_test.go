package endtoend

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestSyslogNG runs the recipe of docs/shippers.md through a proxy that drops responses. More lines arrive while the
// shipper waits to try again, so it repeats its lines in other batches. Some lines are equal.
func TestSyslogNG(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	testenv.NeedPrograms(t, "syslog-ng")

	g := newServerProcess(t)
	g.createTopic("logs", 1, openapi.TopicConfig{})
	target, err := url.Parse(g.url)
	if err != nil {
		t.Fatal(err)
	}

	const enough, maxRounds, last = 1, 30, "the last line"
	var regrouped atomic.Int64 // requests with old and new lines
	dropped, finished := make(chan struct{}, 2*maxRounds), make(chan struct{}, 1)
	forward := httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		response := httptest.NewRecorder()
		forward.ServeHTTP(response, r)
		if response.Code != http.StatusOK {
			t.Errorf("the server responds with %s", response.Body)
		}

		var got openapi.AppendRecordResponse
		if json.Unmarshal(response.Body.Bytes(), &got) == nil && got.Count > 0 && regrouped.Load() < enough {
			regrouped.Add(min(*got.Duplicates, 1))
			dropped <- struct{}{}
			panic(http.ErrAbortHandler)
		}

		w.Header().Set("Connection", "close") // on a reused connection, libcurl would try again without syslog-ng
		w.WriteHeader(response.Code)
		if bytes.Contains(body, []byte(last)) && len(finished) == 0 {
			finished <- struct{}{}
		}
	}))
	t.Cleanup(proxy.Close)

	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "app.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	var want []string
	write := func(lines ...string) {
		want = append(want, lines...)
		if _, err := file.WriteString(strings.Join(lines, "\n") + "\n"); err != nil {
			t.Fatal(err)
		}
	}

	write(slices.Repeat([]string{"a full batch and a half"}, 750)...)
	wait := startSyslogNG(t, dir,
		strings.NewReplacer("/var/log/app.log", file.Name(), "http://localhost:8080", proxy.URL))
	for round := 0; round < maxRounds && regrouped.Load() < enough; round++ {
		wait(dropped)
		write("the same line", "the same line", fmt.Sprintf(`round %d: "Malmö" \ 🚲`, round))
	}

	write(last)
	wait(finished)

	var got []string
	for line := range strings.Lines(g.oncelog("consume", "logs")) {
		var value struct {
			Message string `json:"message"`
		}
		if err := json.Unmarshal([]byte(line), &value); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		got = append(got, value.Message)
	}
	if !slices.Equal(got, want) || regrouped.Load() == 0 {
		t.Errorf("after %d requests with old and new lines, the topic has %d lines, want %d:\n%q",
			regrouped.Load(), len(got), len(want), got)
	}
}

// startSyslogNG runs the configuration in the manual until the test ends. It returns a function that waits for an
// event, and fails the test if syslog-ng ends first.
func startSyslogNG(t *testing.T, dir string, adapt *strings.Replacer) (wait func(event <-chan struct{})) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/shippers.md")
	if err != nil {
		t.Fatal(err)
	}

	_, recipe, _ := strings.Cut(string(page), "```syslog-ng\n")
	recipe, _, _ = strings.Cut(recipe, "```")
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte("@version: 3.38\n"+adapt.Replace(recipe)), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "syslog-ng", "--foreground", "--stderr", "--no-caps", "--cfgfile",
		filepath.Join(dir, "conf"),
		"--persist-file", filepath.Join(dir, "persist"), "--pidfile", filepath.Join(dir, "pid"), "--control",
		filepath.Join(dir, "ctl"))
	cmd.Env, cmd.Stderr = []string{}, t.Output() // without the variables that name a proxy
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(exited)
	}()
	t.Cleanup(func() { <-exited })

	return func(event <-chan struct{}) {
		t.Helper()
		select {
		case <-event:
		case <-exited:
			t.Fatalf("syslog-ng has ended: %v", cmd.ProcessState)
		case <-time.After(time.Minute):
			t.Fatal("syslog-ng sent nothing for a minute")
		}
	}
}
