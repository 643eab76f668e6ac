package endtoend

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

const profilesLogLine = "serving profiles"

func TestProfilesAreServedOnTheirOwnAddress(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--pprof", "127.0.0.1:0")
	var line struct{ Address string }
	must(t, g.logs.find(profilesLogLine, &line))

	for _, c := range []struct {
		url, host, site string
		status          int
		want            string
	}{
		{url: line.Address, status: 200, want: "goroutine"},
		{url: line.Address + "goroutine?debug=1", host: "localhost:6060", site: "same-origin", status: 200, want: "commitLoop"},
		{url: line.Address + "heap", site: "none", status: 200, want: "\x1f\x8b"},
		{url: line.Address + "allocs?debug=1", status: 200, want: "oncelog/server"},
		{url: line.Address + "profile?seconds=1", status: 200, want: "\x1f\x8b"},
		{url: line.Address + "trace?seconds=0.01", status: 200, want: "trace"},
		{url: line.Address + "cmdline", status: 404, want: "not served"},
		{url: line.Address + "heap", host: "rebound.example:6060", status: 403, want: "Host"},
		{url: line.Address + "heap", host: "localhost.example", status: 403, want: "Host"},
		{url: line.Address + "trace", site: "cross-site", status: 403, want: "other web pages"},
		{url: g.url + "/debug/pprof/heap", status: 404},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)
		must(t, err)
		req.Host = c.host
		if c.site != "" {
			req.Header.Set("Sec-Fetch-Site", c.site)
		}

		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		must(t, err)

		if resp.StatusCode != c.status || !strings.Contains(string(body), c.want) {
			t.Errorf("GET %s (host %q, site %q) = %d %.200q, want %d and %q",
				c.url, c.host, c.site, resp.StatusCode, body, c.status, c.want)
		}
		if strings.Contains(string(body), g.data) {
			t.Errorf("GET %s reveals the data directory %s", c.url, g.data)
		}
	}
}

func TestProfilesRecipe(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	page, err := os.ReadFile("../../../docs/operation.md")
	must(t, err)
	recipe := regexp.MustCompile(`(?m)^    go tool pprof .*`).Find(page)
	g := newServerProcess(t, "--pprof", "127.0.0.1:0")
	var line struct{ Address string }
	must(t, g.logs.find(profilesLogLine, &line))
	const documented = "http://127.0.0.1:6060/debug/pprof/"
	if !strings.Contains(string(recipe), documented) {
		t.Fatalf("the recipe is %q, want %s in it", recipe, documented)
	}

	adapt := strings.NewReplacer(documented, line.Address, "seconds=10", "seconds=1", "'", "")
	words := strings.Fields(adapt.Replace(string(recipe)))
	cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
	cmd.Env = append(cmd.Environ(), "PPROF_TMPDIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "Type: cpu") {
		t.Errorf("the recipe ended with %v, want a CPU profile: %s", err, out)
	}
}

func TestProfilesAreOffByDefault(t *testing.T) {
	t.Parallel()
	if g := newServerProcess(t); g.logs.find(profilesLogLine, &struct{}{}) == nil {
		t.Error("a server without --pprof serves profiles")
	}
}
