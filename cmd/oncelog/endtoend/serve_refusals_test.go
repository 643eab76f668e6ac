package endtoend

import (
	"bufio"
	"encoding/json"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// TestRefusalsAreProblems checks that requests that net/http itself refuses get a problem response, on a new
// connection and on a reused one.
func TestRefusalsAreProblems(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	const get, localhost = "GET /limits HTTP/1.1\r\n", "Host: localhost\r\n"
	for name, c := range map[string]struct {
		request, code string
		status        int
	}{
		"a large field": {get + localhost + "X: " + strings.Repeat("x", 70_000) + "\r\n\r\n", "headers-too-large", 431},
		"a large target": {
			"GET /" + strings.Repeat("x", 70_000) + " HTTP/1.1\r\n" + localhost + "\r\n", "headers-too-large", 431,
		},
		"no host":                {get + "\r\n", "malformed-request", 400},
		"a broken escape":        {"GET /%zz HTTP/1.1\r\n" + localhost + "\r\n", "malformed-request", 400},
		"an unknown expectation": {get + localhost + "Expect: much\r\n\r\n", "malformed-request", 400},
	} {
		t.Run(name, func(t *testing.T) {
			conn := g.connect()
			in := bufio.NewReader(conn)
			for _, used := range []bool{false, true} {
				if used {
					conn = g.connect()
					in.Reset(conn)
					writeRaw(t, conn, get+localhost+"\r\n")
					if resp, _, err := readResponse(conn, in, startTimeout); err != nil || resp.StatusCode != 200 {
						t.Fatalf("first request: got %v and error %v, want status 200", resp, err)
					}
				}

				writeRaw(t, conn, c.request)
				resp, body, err := readResponse(conn, in, startTimeout)
				if err != nil {
					t.Fatal(err)
				}

				var p openapi.Problem
				if err := json.Unmarshal(body, &p); err != nil {
					t.Fatalf("cannot decode the problem %q: %v", body, err)
				}
				if resp.StatusCode != c.status || p.Status != c.status || p.Code != c.code {
					t.Errorf("reused %t: got %d %s, want %d %s", used, resp.StatusCode, body, c.status, c.code)
				}
				if p.Outcome != openapi.NotApplied || p.Instance == "" {
					t.Errorf("reused %t: got %s, want the outcome not-applied and an instance", used, body)
				}
				if !resp.Close {
					t.Errorf("reused %t: the connection stays open, want it closed", used)
				}
				if id := resp.Header.Get("X-Request-Id"); p.RequestID == "" || p.RequestID != id {
					t.Errorf("reused %t: got request IDs %q and %q, want the same in body and header", used, p.RequestID, id)
				}
				if got := resp.Header.Get("Content-Type"); got != "application/problem+json" {
					t.Errorf("reused %t: got Content-Type %q, want application/problem+json", used, got)
				}
			}
		})
	}
}
