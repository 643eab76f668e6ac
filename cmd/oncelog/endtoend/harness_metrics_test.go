package endtoend

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// waitForInFlight waits until the server has n requests in flight, including the one that fetches its metrics.
func (g *serverProcess) waitForInFlight(n int) {
	g.tb.Helper()
	want := fmt.Sprintf("\noncelog_http_requests_in_flight %d\n", n)
	eventually(g.tb, func() error {
		resp, err := http.Get(g.url + "/metrics")
		if err != nil {
			g.tb.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return cmp.Or(err, errorUnless(bytes.Contains(text, []byte(want)), "the metrics do not show %d requests in flight", n))
	})
}

// memory returns the current and the peak resident memory of the server in bytes, or zeros on a system that does not
// report them.
func (g *serverProcess) memory() (current, peak int64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", g.cmd.Process.Pid))
	if err != nil {
		return 0, 0
	}

	kib := func(name string) int64 {
		m := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(text)
		if m == nil {
			return 0
		}
		n, _ := strconv.ParseInt(string(m[1]), 10, 64)
		return n << 10
	}

	return kib("VmRSS"), kib("VmHWM")
}

// wantPeakMemoryAtMost logs the server's peak memory, and fails the test if it exceeds limit.
func (g *serverProcess) wantPeakMemoryAtMost(t *testing.T, what string, limit int64) {
	t.Helper()
	_, peak := g.memory()
	t.Logf("%s: the server's peak memory is %d MiB", what, peak>>20)
	if peak > limit {
		t.Errorf("%s: got a peak memory of %d MiB, want at most %d MiB", what, peak>>20, limit>>20)
	}
}

// metricValue returns the value of a metric. The name includes the labels, exactly as /metrics prints them.
func (g *serverProcess) metricValue(t testing.TB, name string) float64 {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: startTimeout}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.url+"/metrics", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}

	for line := range bytes.Lines(text) {
		if value, ok := strings.CutPrefix(string(line), name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
	}

	t.Fatalf("there is no metric %s", name)
	return 0
}

// awaitRequestMemoryReleased waits until neither request bodies nor responses hold any memory.
func (g *serverProcess) awaitRequestMemoryReleased(t *testing.T) {
	t.Helper()
	for _, of := range []string{"bodies", "answers"} {
		waitUntil(t, startTimeout, of+" hold no memory", func() bool {
			return g.metricValue(t, `oncelog_request_memory_bytes{of="`+of+`"}`) == 0
		})
	}
}
