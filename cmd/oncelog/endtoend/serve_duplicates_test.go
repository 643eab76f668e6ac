package endtoend

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest"
)

// TestSequencesUsedAgain simulates a script that counts sequences from 0 and runs again the next day, after a server
// crash. The same records are duplicates. New records under old sequences are refused rather than silently dropped,
// until the old records are trimmed.
func TestSequencesUsedAgain(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	c := &caseTarget{tb: t, g: g, topic: "t"}
	send := func(pid, epoch any, seq int, value string) storetest.CaseResult {
		t.Helper()
		return c.post(c.path("/batches"), map[string]any{
			"pid": pid, "epoch": epoch, "baseSeq": seq, "records": []any{map[string]any{"valueText": value}},
		})
	}

	wantField := func(what string, r storetest.CaseResult, status int, field string, want any) {
		t.Helper()
		if r.Status != status || fmt.Sprint(r.Body[field]) != fmt.Sprint(want) {
			t.Fatalf("%s: got %d %v, want %d with %s %v", what, r.Status, r.Body, status, field, want)
		}
	}

	for name, claim := range map[string]func() storetest.CaseResult{
		"id":   c.Producer,
		"name": func() storetest.CaseResult { return c.do(http.MethodPut, "/producers/script", nil) },
	} {
		p := claim().Body
		var offsets []any
		for seq := range 10 {
			r := send(p["pid"], p["epoch"], seq, "day 1, "+strconv.Itoa(seq))
			wantField(name, r, http.StatusOK, "duplicate", false)
			offsets = append(offsets, r.Body["baseOffset"])
			wantField("another producer", c.post("/topics/t/records", seq), http.StatusOK, "duplicate", false)
		}

		g.restart(true)
		wantField(name+", the same again", send(p["pid"], p["epoch"], 1, "day 1, 1"), http.StatusOK, "baseOffset", nil)
		wantField(name+", day 2", send(p["pid"], p["epoch"], 1, "day 2, 1"), http.StatusUnprocessableEntity, "originalOffset",
			offsets[1])
		wantField("trim", c.do(http.MethodDelete, c.path("/records?before=%v", offsets[2]), nil), http.StatusOK,
			"earliestOffset", offsets[2])
		wantField(name+", gone", send(p["pid"], p["epoch"], 1, "day 2, 1"), http.StatusOK, "baseOffset", nil)
		wantField(name+", still there", send(p["pid"], p["epoch"], 2, "day 2, 2"), http.StatusUnprocessableEntity,
			"originalOffset", offsets[2])
	}
}

// TestJSONWrittenInAnotherWay checks that a retry is a duplicate even if its JSON is formatted differently, as when
// a program has switched JSON libraries.
func TestJSONWrittenInAnotherWay(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	c := &caseTarget{tb: t, g: g, topic: "t"}

	pid := c.Producer().Body["pid"]
	const first, again, other = `{"name":"José","n":1}`, `{ "n": 1.0, "name": "Jos\u00e9" }`, `{"name":"José","n":2}`
	for name, c := range map[string]struct{ path, body, header string }{
		"sequences": {
			c.path("/batches"), fmt.Sprintf(`{"pid":%v,"epoch":0,"baseSeq":0,"records":[{"value":%%s}]}`, pid), "X-Request-Id",
		},
		"key": {"/topics/t/records", "%s", "Idempotency-Key"},
	} {
		send := func(value string) (status int, body map[string]any) {
			t.Helper()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.url+c.path,
				strings.NewReader(fmt.Sprintf(c.body, value)))
			if err != nil {
				t.Fatal(err)
			}

			req.Header.Set("Content-Type", "application/json")
			req.Header.Set(c.header, "one")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if err := json.NewDecoder(resp.Body).Decode(&body); err != nil {
				t.Fatal(err)
			}

			return resp.StatusCode, body
		}

		status, want := send(first)
		if status != http.StatusOK {
			t.Fatalf("%s: got %d %v, want status 200", name, status, want)
		}

		g.restart(true)
		want["duplicate"] = true
		if status, got := send(again); status != http.StatusOK || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %d %v, want 200 %v", name, status, got, want)
		}
		if status, got := send(other); status != http.StatusUnprocessableEntity {
			t.Errorf("%s, another value: got %d %v, want status 422", name, status, got)
		}
	}
}
