package server_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// Records that are sent by GET cause a finding. Python's HTTPHandler puts each line into the query of a GET, and
// treats the 200 as success.
func TestRecordsSentByGETAreNoticed(t *testing.T) {
	t.Parallel()
	var skipped atomic.Int64
	skipping := func(o *server.Options) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	}

	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		serveJSON(s, http.MethodPut, "/topics/logs", "")
		send := func(times int, method, query string) {
			for range times {
				w := serveJSON(s, method, "/topics/logs/records?idempotencyKeyFrom=digest"+query, "")
				if w.Code != http.StatusOK {
					t.Fatalf("%s: status = %d, want 200: %s", method, w.Code, w.Body)
				}
			}
		}

		send(10, http.MethodGet, "&missingKey=store") // These requests only test the URL.
		send(10, http.MethodHead, "&msg=hello")
		send(9, http.MethodGet, "&msg=hello")
		skipped.Store(int64(61 * time.Minute))
		send(9, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "ok")

		send(1, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "attention", `append-by-get 10 GET requests to topic "logs"`)
		send(2, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "attention", `append-by-get 12 GET requests to topic "logs"`)
	}, skipping)
}
