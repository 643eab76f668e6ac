package server_test

import (
	"fmt"
	"testing"
)

// Retry libraries add a new Idempotency-Key to every POST. That must neither be refused, nor hide a repeated sequence.
func TestEveryPostMayHaveANewIdempotencyKey(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	keys := 0
	post := func(path, body string) *response {
		keys++
		return e.doJSON("POST", path, body, fmt.Sprintf(`Idempotency-Key: "%d"`, keys))
	}

	post("/producers", "").wantStatus(201)
	for range 2 {
		post(partition+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`).wantStatus(200)
		post("/appends", `{"appends":[{"topic":"t","partition":0,"pid":0,"epoch":0,"baseSeq":1,"records":[{"value":2}]}]}`).
			wantStatus(200)
	}
	post("/snapshots", "").wantStatus(201)

	expectEqual(t, 2, len(e.readRecords(partition).Records))
}

func TestDefaultAcceptHeadersGetJSON(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	e.doJSON("POST", "/topics/t/records", "1").wantStatus(200)

	for client, accept := range map[string]string{
		"HTTPie":    "application/json, */*;q=0.5",
		"axios":     "application/json, text/plain, */*",
		"a browser": "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8",
		"a generated SDK": "application/x-ndjson,text/event-stream,application/vnd.oncelog.batch," +
			"application/json,application/problem+json",
	} {
		for _, path := range []string{"/topics/t/records", partition + "/records"} {
			response := e.get(path, "Accept: "+accept).wantStatus(200)
			if got := response.header.Get("Content-Type"); got != "application/json" {
				t.Errorf("%s got %s from %s, want application/json", client, got, path)
			}
		}
	}
}
