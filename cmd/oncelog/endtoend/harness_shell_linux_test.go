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
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// docShell runs the shell blocks of a documentation page, as a reader would in one terminal.
type docShell struct {
	t    *testing.T
	root string
	dir  string
	env  []string
	url  string
	shop string // stands in for shop.example

	variables string // definitions of variables and functions from earlier blocks
}

func newDocShell(t *testing.T) *docShell {
	t.Helper()
	testenv.NeedPrograms(t, "bash")
	needCurl(t)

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

// run runs a block and returns its output.
func (r *docShell) run(commands string, env ...string) string {
	r.t.Helper()
	cmd := r.command(commands, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%v:\n%s\n%.2000s", err, commands, out)
	}
	// Keep the definitions for later blocks, as a single shell would.
	r.variables += strings.Join(regexp.MustCompile(`(?ms)^(\w+=\S+|\w+\(\) \{\n.*?^\}|\w+\(\) \{ [^\n]*)\n`).FindAllString(commands, -1), "")
	return string(out)
}

func (r *docShell) command(commands string, env ...string) *exec.Cmd {
	needOpenSSLIfUsed(r.t, commands)
	script := strings.ReplaceAll(r.variables+commands, "https://shop.example", r.shop)
	cmd := exec.CommandContext(r.t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = r.root, append(slices.Clone(r.env), env...)
	return cmd
}

// serve runs a block that starts a server, and waits until that listens. The server is stopped when the test ends.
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
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // go run does not forward signals
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // go run reports SIGTERM as a failure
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
			r.t.Fatalf("the server exited while starting:\n%s", text)
		case <-time.After(20 * time.Millisecond):
		}
	}
	r.redirectCurl()
}

// redirectCurl makes curl connect to r.url instead of localhost:8080.
func (r *docShell) redirectCurl() {
	r.t.Helper()
	curl := "silent\nshow-error\nconnect-to = localhost:8080:" + strings.TrimPrefix(r.url, "http://") + "\n"
	if err := os.WriteFile(filepath.Join(r.dir, ".curlrc"), []byte(curl), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// checkTranscript runs the command after each "$ ", and compares its output with the JSON that follows it, if any.
func (r *docShell) checkTranscript(text string) {
	r.t.Helper()
	for _, step := range strings.Split(text, "$ ")[1:] {
		// A variable keeps the value that its command has printed, because a second run could print another.
		if m := regexp.MustCompile(`^(\w+)=\$\(`).FindStringSubmatch(step); m != nil {
			r.variables += r.run(step + "declare -p " + m[1])
			continue
		}

		command, want, answered := strings.Cut(step, "\n{")
		if !answered {
			r.run(command)
			continue
		}
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta("{"+strings.TrimSpace(want)), "…", ".*") + "\\s*$"
		if out := r.run(command); !regexp.MustCompile(pattern).MatchString(out) {
			r.t.Errorf("%s\ngot  %s\nwant {%s", command, out, want)
		}
	}
}

// awaitHealth waits until the status page's event stream reports no current finding if well is true, or at least one if
// it is false.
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
			r.t.Fatalf("the event stream ended before it reported healthy = %t: %v", well, err)
		}

		data, ok := bytes.CutPrefix(line, []byte("data: "))
		if !ok {
			continue
		}

		var status openapi.ServerStatus // stays empty for other kinds of events
		if err := json.Unmarshal(data, &status); err != nil {
			r.t.Fatal(err)
		}

		hasFindings := slices.ContainsFunc(status.Findings, func(f openapi.Finding) bool { return f.Level != "over" })
		if status.Level != "" && hasFindings != well {
			return
		}
	}
}

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")

func deployFile(t *testing.T, name string) string {
	t.Helper()
	return string(mustReadFile(t, filepath.Join("..", "..", "..", "docs", "deploy", name)))
}

// captures returns what the group of a pattern matches, in each line that has it.
func captures(pattern, text string) (all []string) {
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

// needOpenSSLIfUsed skips the test if the commands use openssl, and it is not installed.
func needOpenSSLIfUsed(t *testing.T, commands string) {
	t.Helper()
	if strings.Contains(commands, "openssl ") {
		testenv.NeedPrograms(t, "openssl")
	}
}
