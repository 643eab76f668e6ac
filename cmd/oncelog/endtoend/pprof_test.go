package endtoend

import (
	"io"
	"net/http"
	"strings"
	"testing"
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
		says            string
	}{
		{url: line.Address, status: 200, says: "goroutine"},
		{url: line.Address + "goroutine?debug=1", host: "localhost:6060", site: "same-origin", status: 200, says: "commitLoop"},
		{url: line.Address + "heap", site: "none", status: 200, says: "\x1f\x8b"},
		{url: line.Address + "profile?seconds=1", status: 200, says: "\x1f\x8b"},
		{url: line.Address + "trace?seconds=0.01", status: 200, says: "trace"},
		{url: line.Address + "cmdline", status: 404, says: "not served"},
		{url: line.Address + "heap", host: "rebound.example:6060", status: 403, says: "Host"},
		{url: line.Address + "heap", host: "localhost.example", status: 403, says: "Host"},
		{url: line.Address + "trace", site: "cross-site", status: 403, says: "other web pages"},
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
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.says) || strings.Contains(string(body), g.data) {
			t.Errorf("%+v: got %d, %.200q", c, resp.StatusCode, body)
		}
	}
}

func TestProfilesAreOffByDefault(t *testing.T) {
	t.Parallel()
	if g := newServerProcess(t); g.logs.find(profilesLogLine, &struct{}{}) == nil {
		t.Error("a server without --pprof serves profiles")
	}
}
