package server_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// A body that stalls is refused in time, and nothing of it is stored. The deadline ends
// with the body: a connection goes on to serve requests that take longer than it.
func TestStalledBody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, err := server.New(server.Options{BodyTimeout: 200 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Drain()

		s.Serve(memory.Open(memory.Options{}))
		if w := serveJSON(s, http.MethodPut, "/topics/t", "{}"); w.Code != http.StatusCreated {
			t.Fatal(w.Body)
		}

		conn := dialInMemory(t, s)
		read := bufio.NewReader(conn)
		ask := func(head, body string) *http.Response {
			t.Helper()
			if _, err := fmt.Fprintf(conn, "%s\r\nHost: oncelog\r\nContent-Type: application/octet-stream\r\n%s", head,
				body); err != nil {
				t.Fatal(err)
			}

			resp, err := http.ReadResponse(read, nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(io.Discard, resp.Body); err != nil {
				t.Fatal(err)
			}

			_ = resp.Body.Close()
			return resp
		}

		const appendTo = "POST /topics/t/partitions/0/batches HTTP/1.1"
		if resp := ask(appendTo, "Content-Length: 5\r\n\r\nwhole"); resp.StatusCode != http.StatusOK {
			t.Fatalf("a whole body: %s", resp.Status)
		}
		if resp := ask("GET /topics/t/partitions/0/records?offset=1&waitMs=600 HTTP/1.1", "\r\n"); resp.StatusCode != http.StatusOK {
			t.Fatalf("a long poll after it: %s", resp.Status)
		}
		if resp := ask(appendTo, "Content-Length: 9\r\n\r\nhalf"); resp.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("a body that stalls: %s", resp.Status)
		}

		list := decodeJSON[openapi.RecordList](t,
			serveJSON(s, http.MethodGet, "/topics/t/partitions/0/records", "").Body.String())
		if list.NextOffset != 1 {
			t.Errorf("%d records, want the one that came whole", list.NextOffset)
		}
	})
}

// TestUnreadBody: a request whose body nobody wants, and which never comes, is given up in
// time. What does come later of a refused body is not carried out as a request.
func TestUnreadBody(t *testing.T) {
	t.Parallel()
	const smuggled = "GET /version HTTP/1.1\r\nHost: oncelog\r\n\r\n"
	for name, c := range map[string]struct {
		head     string
		answered int // 0: not at all
	}{
		"a probe":           {"GET /livez", 0},
		"a refused append":  {"POST /topics/t/partitions/0/batches", http.StatusServiceUnavailable},
		"an unknown path":   {"POST /nowhere", http.StatusNotFound},
		"a refused coding":  {"POST /topics\r\nContent-Encoding: br", http.StatusUnsupportedMediaType},
		"a waiting client":  {"POST /nowhere\r\nExpect: 100-continue", http.StatusNotFound},
		"a removal of data": {"DELETE /topics/t", http.StatusServiceUnavailable}, // its body might have said dryRun
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := server.New(server.Options{BodyTimeout: 20 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Drain()

				s.Serve(memory.Open(memory.Options{}))
				if w := serveJSON(s, http.MethodPut, "/topics/t", "{}"); w.Code != http.StatusCreated {
					t.Fatal(w.Body)
				}
				if name == "a refused append" {
					s.Drain()
				}

				conn := dialInMemory(t, s)
				start := time.Now()
				head, headers, _ := strings.Cut(c.head, "\r\n")
				if headers != "" {
					headers += "\r\n"
				}

				fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: oncelog\r\n%sContent-Length: %d\r\n\r\n", head, headers, len(smuggled))
				late := make(chan struct{})
				go func() {
					defer close(late)
					time.Sleep(21 * time.Second)
					io.WriteString(conn, smuggled) //nolint:errcheck // it should be closed
				}()

				got, err := io.ReadAll(conn)
				if err != nil && !errors.Is(err, io.ErrClosedPipe) {
					t.Fatal(err)
				}

				took := time.Since(start)
				<-late
				if took > 20*time.Second {
					t.Errorf("it was waited for for %v", took)
				}

				answers := strings.Count(string(got), "HTTP/1.1 ")
				if want := min(c.answered, 1); answers != want ||
					want == 1 && !strings.HasPrefix(string(got), fmt.Sprintf("HTTP/1.1 %d ", c.answered)) {
					t.Errorf("%d answers: %s", answers, got)
				}
			})
		})
	}
}
