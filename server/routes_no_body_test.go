package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
)

// Every operation that changes something refuses a body if the OpenAPI document describes none.
func TestRoutesWithoutABodyRefuseOne(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do(http.MethodPost, e.createTopic("t")+"/batches", "kept").wantStatus(http.StatusOK)

	fill := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{offset}", "0", "{pid}", "0", "{producer}", "p",
		"{consumer}", "c")
	walked := 0
	for pattern, item := range loadContract(t).doc.Paths.Map() {
		for method, operation := range item.Operations() {
			if method == http.MethodGet || operation.RequestBody != nil {
				continue
			}
			walked++
			path := fill.Replace(pattern)
			if strings.HasSuffix(path, "/records") {
				path += "?before=1"
			}
			p := e.doJSON(method, path, `{"dryRun":true}`).wantProblem("malformed-request")
			if !strings.Contains(p.Detail, "dryRun") {
				t.Errorf("%s %s: detail = %q, want it to name dryRun", method, path, p.Detail)
			}
			e.do(method, path, "dryRun=true", "Content-Type: application/x-www-form-urlencoded").
				wantProblem("unsupported-media-type")
		}
	}
	if walked < 14 {
		t.Errorf("found %d operations without a body, want at least 14", walked)
	}

	if got := e.readRecords("/topics/t/partitions/0"); len(got.Records) != 1 {
		t.Errorf("got records %+v, want the one that was appended", got.Records)
	}
	e.do(http.MethodPost, "/topics/t/records", "it is still open").wantStatus(http.StatusOK)
}

// Closing and deleting have a second rule for topics under a stream prefix.
func TestStreamTopicsRefuseABodyToo(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.StreamPrefixes = []openapi.StreamPrefix{{Prefix: "answer."}} })
	e.createTopic("answer.1")
	e.doJSON(http.MethodPost, "/topics/answer.1/close", `{"dryRun":true}`).wantProblem("malformed-request")
	e.doJSON(http.MethodDelete, "/topics/answer.1", `{"dryRun":true}`).wantProblem("malformed-request")
}

func TestBodiesWithoutFieldsAreAccepted(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	for _, mediaType := range []string{"application/json", "text/plain", "application/x-www-form-urlencoded"} {
		for _, body := range []string{"", "\n", "{}", "\ufeff{ }\r\n", "null", "[]", "[ ]\n"} {
			e.createTopic("t")
			e.do(http.MethodPost, "/topics/t/close", body, "Content-Type: "+mediaType).wantStatus(http.StatusOK)
			e.do(http.MethodDelete, "/topics/t", body, "Content-Type: "+mediaType).wantStatus(http.StatusNoContent)
		}
	}
}

func TestEmptyArrayCountsAsNoBody(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.doJSON(http.MethodPut, "/topics/t", "[]").wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPost, "/snapshots", "[]").wantStatus(http.StatusCreated)

	// Unlike {}, it does not ask for the default settings.
	e.doJSON(http.MethodPut, "/topics/wide", `{"partitions":2}`).wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPut, "/topics/wide", "[]").wantStatus(http.StatusOK)

	for _, body := range []string{"[1]", "[{}]", "[", "[]]"} {
		e.doJSON(http.MethodPut, "/topics/t", body).wantProblem("malformed-request")
		e.doJSON(http.MethodDelete, "/topics/t", body).wantProblem("malformed-request")
	}
	e.doJSON(http.MethodPost, "/topics/t/records", "[]").wantBodyContains(`"offset":0`)
}
