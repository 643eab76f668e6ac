package server_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// TestRecordsSentByGETAreNoticed: Python's HTTPHandler puts each line into the query of a GET, and takes the 200 for a success.
func TestRecordsSentByGETAreNoticed(t *testing.T) {
	t.Parallel()
	var skipped atomic.Int64
	skipping := func(o *server.Options) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	}

	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		serveJSON(s, http.MethodPut, "/topics/logs", "")
		ask := func(times int, method, query string) {
			for range times {
				if w := serveJSON(s, method, "/topics/logs/records?idempotencyKeyFrom=digest"+query, ""); w.Code != http.StatusOK {
					t.Fatal(w.Body)
				}
			}
		}

		ask(10, http.MethodGet, "&missingKey=store") // these test the URL
		ask(10, http.MethodHead, "&msg=hello")
		ask(9, http.MethodGet, "&msg=hello")
		skipped.Store(int64(61 * time.Minute))
		ask(9, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "ok")
		ask(1, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "attention", `append-by-get 10 GET requests to topic "logs"`)
		ask(2, http.MethodGet, "&msg=hello")
		wantFindings(t, nextStatus(t, s), "attention", `append-by-get 12 GET requests to topic "logs"`)
	}, skipping)
}
