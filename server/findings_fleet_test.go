package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

func TestUnlistedGapsAreCounted(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		for range 200 {
			appendTo(t, s, 0, newPID(t, s), 0, farAhead, 1, http.StatusConflict)
		}
		nextStatus(t, s)

		var list openapi.FindingList
		if err := json.Unmarshal(serveJSON(s, http.MethodGet, "/findings", "").Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		if list.Open != 200 || len(list.Findings) != 64 || !strings.Contains(list.Summary, "leaves out 136") {
			t.Errorf("%d findings are open and %d listed (%s), want 200 and 64", list.Open, len(list.Findings), list.Summary)
		}

		const want = `oncelog_findings_open{code="out-of-order-sequence"} 200`
		if got := serveJSON(s, http.MethodGet, "/metrics", "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("the metrics lack %s", want)
		}
	})
}
