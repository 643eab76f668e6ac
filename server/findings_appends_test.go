package server_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

func TestOnlyAStuckSenderOfAppendsIsReported(t *testing.T) {
	t.Parallel()
	const combined, alone = "POST /appends", "POST /topics/t/partitions/0/batches"
	for name, c := range map[string]struct {
		wantOpen string
		round    func(p findingsProbe, pid, n int64)
	}{
		"one request beside a healthy sender": {"unknown-topic", func(p findingsProbe, pid, n int64) {
			p.request(404, combined, appendsBody(appendsItem("u", 0, pid, 0)))
			p.request(200, alone, producerBatch(pid, 0, n))
		}},
		"a new request each time": {"malformed-request", func(p findingsProbe, pid, n int64) {
			p.request(400, combined, appendsBody(appendsItem("t", 0, pid, n))+"}")
		}},
		"a gap beside a healthy partition": {"out-of-order-sequence", func(p findingsProbe, pid, n int64) {
			p.request(409, combined, appendsBody(appendsItem("t", 0, pid, n), appendsItem("t", 1, pid, 5)))
		}},
		"a client that goes on alone": {"", func(p findingsProbe, pid, n int64) {
			p.request(404, combined, appendsBody(appendsItem("u", 0, pid, n)))
			p.request(200, alone, producerBatch(pid, 0, n))
		}},
		"requests that overtake each other": {"", func(p findingsProbe, pid, n int64) {
			p.request(409, combined, appendsBody(appendsItem("t", 0, pid, n+1)))
			p.request(200, combined, appendsBody(appendsItem("t", 0, pid, n)))
		}},
		"a probe without its header": {"", func(p findingsProbe, _, _ int64) {
			p.request(422, combined, appendsBody())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
				p, pid := findingsProbe{t, s}, newPID(t, s)
				for n := range int64(3) {
					p.wantOpen("")
					c.round(p, pid, n)
					time.Sleep(4 * time.Second)
				}

				p.wantOpen(c.wantOpen)
			})
		})
	}
}

func TestFindingAboutAppendsEndsWithItsRetry(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		p, body := findingsProbe{t, s}, appendsBody(appendsItem("u", 0, newPID(t, s), 0))
		p.request(404, "POST /appends", body)
		time.Sleep(time.Minute)
		p.request(404, "POST /appends", body)
		p.wantOpen("unknown-topic")

		p.request(201, "PUT /topics/u", "")
		p.request(200, "POST /appends", body)
		p.wantOpen("")
	})
}

func TestUploadThatIsCutOffRaisesNoFinding(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		p := findingsProbe{t, s}
		body := io.MultiReader(strings.NewReader(`{"records":[`), iotest.ErrReader(io.ErrUnexpectedEOF))
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/topics/t/partitions/0/batches", body)
		r.Header.Set("Content-Type", "application/json")

		func() {
			defer func() { _ = recover() }() // the server closes the connection with http.ErrAbortHandler
			s.ServeHTTP(w, r)
		}()
		expectEqual(t, http.StatusBadRequest, w.Code)
		p.wantOpen("")

		// The same text as a complete body is the sender's mistake.
		p.request(400, "POST /topics/t/partitions/0/batches", `{"records":[`)
		p.wantOpen("malformed-request")
	})
}
