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

// A body that stalls is refused at its deadline, and nothing of it is stored. The deadline ends with the body, so
// later requests on the same connection may take longer.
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
			t.Fatalf("creating the topic: status = %d, want 201: %s", w.Code, w.Body)
		}

		conn := dialInMemory(t, s)
		read := bufio.NewReader(conn)
		send := func(head, body string) *http.Response {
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
		if resp := send(appendTo, "Content-Length: 5\r\n\r\nwhole"); resp.StatusCode != http.StatusOK {
			t.Fatalf("complete body: status = %s, want 200", resp.Status)
		}
		resp := send("GET /topics/t/partitions/0/records?offset=1&waitMs=600 HTTP/1.1", "\r\n")
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("long poll beyond the body's deadline: status = %s, want 200", resp.Status)
		}
		if resp := send(appendTo, "Content-Length: 9\r\n\r\nhalf"); resp.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("stalled body: status = %s, want 503", resp.Status)
		}

		list := decodeJSON[openapi.RecordList](t,
			serveJSON(s, http.MethodGet, "/topics/t/partitions/0/records", "").Body.String())
		if list.NextOffset != 1 {
			t.Errorf("got %d records, want only the complete one", list.NextOffset)
		}
	})
}

// The server does not wait beyond the timeout for a body that it does not need. If the body arrives later, it is not
// executed as a request.
func TestUnreadBody(t *testing.T) {
	t.Parallel()
	const smuggled = "GET /version HTTP/1.1\r\nHost: oncelog\r\n\r\n"
	for name, c := range map[string]struct {
		head       string
		wantStatus int // 0 for no response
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
					t.Fatalf("creating the topic: status = %d, want 201: %s", w.Code, w.Body)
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
					t.Errorf("the connection was closed after %v, want at most 20s", took)
				}

				responses := strings.Count(string(got), "HTTP/1.1 ")
				if want := min(c.wantStatus, 1); responses != want {
					t.Errorf("got %d responses, want %d: %s", responses, want, got)
				} else if want == 1 && !strings.HasPrefix(string(got), fmt.Sprintf("HTTP/1.1 %d ", c.wantStatus)) {
					t.Errorf("got %s, want status %d", got, c.wantStatus)
				}
			})
		})
	}
}
