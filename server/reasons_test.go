package server_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// The clients, the command and the status page of 0.29 recognise some errors by their words, and they work with this
// server too. The calls of wantWordsFor029 pin those words. Newer code reads the reason instead.
func wantWordsFor029(t *testing.T, matches func(detail, words string) bool, detail, words string) {
	t.Helper()
	if !matches(detail, words) {
		t.Errorf("the detail is %q, but 0.29 looks for %q", detail, words)
	}
}

func TestReasonOfAGrowth(t *testing.T) {
	t.Parallel()
	lines := orderEvent(keyThatMoves(), 0) + orderEvent("other", 0)

	p := newGrowingEnv(t).unchecked().do("POST", eachWithRecordKey, lines, contentTypeLines).wantProblem("not-ready")

	expectEqual(t, openapi.ReasonPartitionsAdded, p.Reason)
	wantWordsFor029(t, strings.HasPrefix, p.Detail, "partitions were added")
}

func TestReasonOfALineWithoutAKey(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.createTopic("t")

	response := e.unchecked().do("POST", "/topics/t/records?idempotencyKeyFrom=each:/id", "{\"id\":1}\n{}\n", contentTypeLines)

	p := response.wantProblem("malformed-request")
	expectEqual(t, openapi.ReasonNoIdempotencyKey, p.Reason)
	expectEqual(t, openapi.ReasonNoIdempotencyKey, p.Errors[0].Reason)
	wantWordsFor029(t, strings.HasPrefix, p.Errors[0].Detail, "has no idempotency key")
}

// The workers of this release read these words too, because they may get them from an older server.
func TestReasonOfAnUnknownMember(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.createTopic("t")

	for path, body := range map[string]string{
		"/transactions":                  `{"novel":1}`,
		"/topics":                        `{"name":"u","novel":1}`,
		"/topics/t/partitions/0/batches": `{"records":[{"value":1,"novel":1}]}`,
	} {
		p := e.unchecked().doJSON("POST", path, body).wantProblem("malformed-request")

		if p.Errors[0].Reason != openapi.ReasonUnknownName {
			t.Errorf("%s: got %+v, want the reason %s", path, p.Errors[0], openapi.ReasonUnknownName)
		}
		wantWordsFor029(t, strings.HasPrefix, p.Errors[0].Detail, "unknown member")
	}
}

func TestReasonsOfMissingPermissions(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("t")
	path := e.createTopic("other") + "/records"

	for _, c := range []struct{ token, reason, words string }{
		{e.token(t, "writer", "produce"), openapi.ReasonScopeMissing, "scope"},
		{e.token(t, "reader", "consume", "t"), openapi.ReasonTopicNotCovered, "the caller's topics and prefixes do not cover"},
	} {
		p := e.get(path, c.token).wantProblem("forbidden")

		expectEqual(t, c.reason, p.Reason)
		wantWordsFor029(t, strings.Contains, p.Detail, c.words)
	}
}

func TestSearchErrorNamesItsParameter(t *testing.T) {
	t.Parallel()
	e := newEnv(t)

	p := e.unchecked().get(e.createTopic("t") + "/records?where=x").wantProblem("malformed-request")

	expectEqual(t, []string{"/where"}, errorPointers(p))
	expectEqual(t, "", p.Reason)
	wantWordsFor029(t, strings.HasPrefix, p.Detail, "where: ")
}
