package endtoend

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// docShell does what a page says.
type docShell struct {
	t    *testing.T
	root string
	dir  string
	env  []string
	url  string
	shop string // stands in for shop.example

	variables string // and functions, which earlier blocks have set
}

func newDocShell(t *testing.T) *docShell {
	t.Helper()
	for _, program := range []string{"bash", "curl", "go"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}

	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	shop := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(shop.Close)

	return &docShell{t: t, root: root, dir: dir, shop: shop.URL, env: append(os.Environ(),
		"GOPROXY=off", "GOTOOLCHAIN=local",
		"CURL_HOME="+dir, "ONCELOG_DATA="+filepath.Join(dir, "data"), "ONCELOG_PUSH_ALLOW=127.0.0.0/8",
	)}
}

// run runs a block, and returns what it wrote.
func (r *docShell) run(commands string, env ...string) string {
	r.t.Helper()
	cmd := r.command(commands, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%v:\n%s\n%.2000s", err, commands, out)
	}
	// The reader stays in one shell.
	r.variables += strings.Join(regexp.MustCompile(`(?ms)^(\w+=\S+|\w+\(\) \{\n.*?^\}|\w+\(\) \{ [^\n]*)\n`).FindAllString(commands, -1), "")
	return string(out)
}

func (r *docShell) command(commands string, env ...string) *exec.Cmd {
	script := strings.ReplaceAll(r.variables+commands, "https://shop.example", r.shop)
	cmd := exec.CommandContext(r.t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = r.root, append(slices.Clone(r.env), env...)
	return cmd
}

// serve starts the server, which ends with the test.
func (r *docShell) serve(commands string) {
	r.t.Helper()
	file := filepath.Join(r.dir, "url")
	cmd := r.command(commands, "ONCELOG_LISTEN=127.0.0.1:0", "ONCELOG_LISTEN_FILE="+file)
	log := filepath.Join(r.dir, "log")
	out, err := os.Create(log)
	if err != nil {
		r.t.Fatal(err)
	}
	defer out.Close()

	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // go run passes no signal on
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // go run has its own opinion of SIGTERM
	}()
	r.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
		<-ended
	})

	for {
		if url, err := os.ReadFile(file); err == nil && len(url) > 0 {
			r.url = strings.TrimSpace(string(url))
			r.env = append(r.env, "ONCELOG_URL="+r.url)
			break
		}
		select {
		case <-ended:
			text, _ := os.ReadFile(log)
			r.t.Fatalf("the server does not start:\n%s", text)
		case <-time.After(20 * time.Millisecond):
		}
	}
	r.redirectCurl()
}

// redirectCurl makes curl find localhost:8080 at r.url.
func (r *docShell) redirectCurl() {
	r.t.Helper()
	curl := "silent\nshow-error\nconnect-to = localhost:8080:" + strings.TrimPrefix(r.url, "http://") + "\n"
	if err := os.WriteFile(filepath.Join(r.dir, ".curlrc"), []byte(curl), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// checkTranscript runs the commands behind each $, and compares what they write.
func (r *docShell) checkTranscript(text string) {
	r.t.Helper()
	for _, step := range strings.Split(text, "$ ")[1:] {
		command, want, answered := strings.Cut(step, "\n{")
		if !answered {
			r.run(command)
			continue
		}
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta("{"+strings.TrimSpace(want)), "…", ".*") + "\\s*$"
		if out := r.run(command); !regexp.MustCompile(pattern).MatchString(out) {
			r.t.Errorf("%s\nwrites %s\nnot    {%s", command, out, want)
		}
	}
}

// awaitHealth waits until the status page says that all is well, or that it is not.
func (r *docShell) awaitHealth(well bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), startTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url+"/events", http.NoBody)
	if err != nil {
		r.t.Fatal(err)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()

	lines := bufio.NewReader(resp.Body)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			r.t.Fatalf("the page never says that all is well = %t: %v", well, err)
		}

		data, ok := bytes.CutPrefix(line, []byte("data: "))
		if !ok {
			continue
		}

		var status openapi.ServerStatus // and of the events between them nothing
		if err := json.Unmarshal(data, &status); err != nil {
			r.t.Fatal(err)
		}

		needed := slices.ContainsFunc(status.Findings, func(f openapi.Finding) bool { return f.Level != "over" })
		if status.Level != "" && needed != well {
			return
		}
	}
}

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")
