package server_test

import (
	"fmt"
	"strings"
	"testing"
)

// A loop sends its variable before it has a value.
func TestEmptyParameterIsCalledEmpty(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")

	for _, path := range []string{
		"/topics/t/records?cursor=", "/topics/t/records?from=earliest&cursor=", "/topics/t/records?from=",
		p + "/records?cursor=", p + "/records?offset=0&cursor=", p + "/records?within=", p + "/records?limit=",
		"/topics/t/export.csv?cursor=", "/topics/t/export.ndjson?until=",
		"/topics?pageToken=", "/topics/t/partitions?pageToken=", "/topics/t/consumers?pageToken=",
		"/topics/t/consumers/c/dead-letters?pageToken=", "/producers?pageToken=", "/producer-blocks?pageToken=",
		"/snapshots?pageToken=", "/snapshots?topic=",
	} {
		want := strings.TrimSuffix(path[strings.LastIndexAny(path, "?&")+1:], "=") + ": is empty"
		if got := e.unchecked().get(path).wantProblem(malformed); !strings.HasPrefix(got.Detail, want) || len(got.Errors) != 1 {
			t.Errorf("%s: got %q with %d errors, want only %q", path, got.Detail, len(got.Errors), want)
		}
	}

	got := e.unchecked().doJSON("POST", p+"/erase", `{"offsets":[0],"cursor":""}`).wantProblem(malformed)
	if !strings.Contains(got.Detail, "is empty") {
		t.Errorf("erase: got %q, want it to call the cursor empty", got.Detail)
	}
}

func TestLastEventIDOverridesAnEmptyCursor(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":"earlier"}]}`).wantStatus(200)
	header := fmt.Sprint("Last-Event-ID: ", decodeBody[map[string]any](e.get("/topics/t/records"))["cursor"])
	e.doJSON("POST", p+"/batches", `{"records":[{"value":"later"}]}`).wantStatus(200)

	next, _ := e.unchecked().openEventStream(t.Context(), "/topics/t/records?cursor=", header)
	if got := nextRecordEvent(t, next).data; !strings.Contains(got, "later") || strings.Contains(got, "earlier") {
		t.Errorf("got the event %s, want only the later record", got)
	}

	// Only an event stream uses the header.
	if got := e.unchecked().get("/topics/t/records?cursor=", header).wantProblem(malformed); !strings.Contains(got.Detail, "is empty") {
		t.Errorf("got %q, want it to call the cursor empty", got.Detail)
	}
}
