package server_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
)

// A Host that is not this machine's is refused on every path except the health checks, before anything is revealed.
func TestForeignHost(t *testing.T) {
	t.Parallel()
	control, err := access.New(access.Options{Loopback: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)

	e := newEnv(t, func(o *server.Options) { o.Access = control })
	e.createTopic("t")

	getWithForeignHost := func(path string) *response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, e.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = "evil.example"
		resp, err := e.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return &response{t, resp.StatusCode, resp.Header, body}
	}

	for _, path := range []string{"/", "/docs", "/topics", "/metrics", "/events", "/problems", "/nothing"} {
		getWithForeignHost(path).wantProblem("forbidden")
	}
	getWithForeignHost("/livez").wantStatus(200)
	getWithForeignHost("/readyz").wantStatus(200)
	e.get("/topics").wantStatus(200)
}

// Pages may load only from this server and cannot be framed. A page of another site can load nothing.
func TestSecurityHeaders(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for _, path := range []string{"/", "/docs", "/problems", "/problems/internal"} {
		a := e.get(path).wantStatus(200)
		csp := a.header.Get("Content-Security-Policy")
		for _, part := range []string{"frame-ancestors 'none'", "base-uri 'none'", "default-src '"} {
			if !strings.Contains(csp, part) {
				t.Errorf("%s: Content-Security-Policy = %q, want it to contain %s", path, csp, part)
			}
		}

		for _, hole := range []string{"script-src 'unsafe-inline'", "unsafe-eval", "http:", "https:", "*"} {
			if strings.Contains(csp, hole) {
				t.Errorf("%s: Content-Security-Policy = %q, want it without %s", path, csp, hole)
			}
		}

		if got := a.header.Get("Referrer-Policy"); got != "no-referrer" {
			t.Errorf("%s: Referrer-Policy = %q, want no-referrer", path, got)
		}
	}

	for _, path := range []string{"/", "/topics", "/nothing", "/metrics", "/openapi.json", "/livez"} {
		a := e.get(path)
		if got := a.header.Get("Cross-Origin-Resource-Policy"); got != "same-origin" {
			t.Errorf("%s: Cross-Origin-Resource-Policy = %q, want same-origin", path, got)
		}
		if a.header.Get("X-Request-Id") == "" || a.header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: got headers %v, want an X-Request-Id and nosniff", path, a.header)
		}
	}

	l := newAuthEnv(t)
	got := l.get("/topics", l.root).wantStatus(200).header.Values("Vary")
	if len(got) != 1 || got[0] != "Authorization" {
		t.Errorf("Vary = %q, want only Authorization", got)
	}
}
