package server_test

import (
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// Python's HTTPHandler ignores the response, so only the operator can notice that its lines are refused.
func TestAppendByGETCountsAsARefusedAppend(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		serveJSON(s, http.MethodPut, "/topics/logs", "")
		serveJSON(s, http.MethodGet, "/topics/logs/records?idempotencyKeyFrom=digest", "")
		serveJSON(s, http.MethodGet, "/transactions", "")
		wantFindings(t, nextStatus(t, s), "ok")

		serveJSON(s, http.MethodGet, "/topics/logs/records?idempotencyKeyFrom=digest&msg=paid", "")
		wantFindings(t, nextStatus(t, s), "attention", "method-not-allowed")
	})
}
