package endtoend

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// fetchText returns the status and the body of the response to a GET, or the error as text.
func fetchText(url string) string {
	resp, err := http.Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, body)
}

// awaitResponse polls url until the result of fetchText contains words.
func awaitResponse(t *testing.T, url, words string) {
	t.Helper()
	eventually(t, func() error {
		got := fetchText(url)
		return errorUnless(strings.Contains(got, words), "GET %s = %s, want %q in it", url, got, words)
	})
}

// download returns the body and the cursor of an export.
func (g *serverProcess) download(path string) (body, cursor string) {
	g.tb.Helper()
	resp, err := http.Get(g.url + path)
	if err != nil {
		g.tb.Fatal(err)
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		g.tb.Fatalf("GET %s: got %s and error %v, want 200 OK", path, resp.Status, err)
	}
	return string(all), resp.Header.Get("Next-Cursor")
}

// startInterceptingProxy starts a proxy for the server and returns its URL. The proxy first passes each request to
// before, which may respond in place of the server.
func startInterceptingProxy(
	t *testing.T, g *serverProcess, before func(http.ResponseWriter, *http.Request) (responded bool),
) string {
	t.Helper()
	target, err := url.Parse(g.url)
	must(t, err)
	pass := httputil.NewSingleHostReverseProxy(target)
	pass.ErrorLog, pass.Transport = log.New(io.Discard, "", 0), &http.Transport{DisableKeepAlives: true}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !before(w, r) {
			pass.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// readProxy is a proxy that records when reads of records arrive, and can make them fail.
type readProxy struct {
	*httptest.Server
	mu      sync.Mutex
	reads   []proxiedRead
	arrived chan struct{} // receives a value for each read, unless it is full
}

// newReadProxy starts a readProxy for the server. It calls intercept for the nth read of records, counted from 1, and
// forwards the read unless intercept reports that it has responded.
func newReadProxy(t *testing.T, g *serverProcess, intercept func(n int, w http.ResponseWriter, r *http.Request) bool) *readProxy {
	t.Helper()
	target, err := url.Parse(g.url)
	if err != nil {
		t.Fatal(err)
	}

	f := &readProxy{arrived: make(chan struct{}, 100)}
	pass := httputil.NewSingleHostReverseProxy(target)
	pass.ErrorLog = log.New(io.Discard, "", 0) // interrupted clients disconnect

	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/records") {
			f.mu.Lock()
			f.reads = append(f.reads, proxiedRead{r.URL.Path, time.Now()})
			n := len(f.reads)
			f.mu.Unlock()
			select {
			case f.arrived <- struct{}{}:
			default:
			}
			if intercept(n, w, r) {
				return
			}
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(f.Close)

	return f
}

// awaitReadIntervals waits for n+1 reads and returns the n intervals between them.
func (f *readProxy) awaitReadIntervals(t *testing.T, n int) []time.Duration {
	t.Helper()
	for range n + 1 {
		select {
		case <-f.arrived:
		case <-time.After(startTimeout):
			t.Fatal("the consumer has stopped reading")
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	var d []time.Duration
	for i := range n {
		d = append(d, f.reads[i+1].at.Sub(f.reads[i].at))
	}
	return d
}

// proxiedRead is a read of records that has reached a readProxy.
type proxiedRead struct {
	path string
	at   time.Time
}
