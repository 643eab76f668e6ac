package server_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

// TestEveryRouteAsksForItsScope checks which routes the scope inspect may call. These tests check what it gets there.

func TestInspectSeesOtherCallersConsumersButCannotChangeThem(t *testing.T) {
	t.Parallel()
	const billing = "/topics/t/consumers/billing"
	e := newAuthEnv(t)
	e.createTopic("t")
	e.doJSON("POST", "/topics/t/records", "1", e.root).wantStatus(200)
	e.doJSON("PUT", billing+"/partitions/0", `{"nextOffset":0}`, e.token(t, "worker", "consume")).wantStatus(200)

	support := e.token(t, "support", "inspect:t$")
	alsoWorker := e.grant(t, access.Grant{Name: "both", Scopes: []string{"consume", "inspect"}})
	ofOtherTopics := e.grant(t, access.Grant{Name: "other", Scopes: []string{"consume", "inspect:other."}})

	for _, path := range []string{"/topics/t/consumers", billing, "/topics/t/story?partition=0&offset=0"} {
		e.get(path, support).wantStatus(200).wantBodyContains(`"billing"`)
		e.get(path, alsoWorker).wantStatus(200).wantBodyContains(`"billing"`)
		if got := e.get(path, ofOtherTopics).body; bytes.Contains(got, []byte(`"billing"`)) {
			t.Errorf("%s = %s, want the consumer hidden without inspect for its topic", path, got)
		}
	}

	// Not even the owner's name lets the scope inspect change a consumer.
	for _, token := range []string{support, alsoWorker, e.token(t, "worker", "inspect")} {
		e.doJSON("POST", billing+"/claim", `{"member":"m"}`, token).wantProblem("forbidden")
		e.doJSON("PUT", billing+"/partitions/0", `{"nextOffset":1}`, token).wantProblem("forbidden")
		e.doJSON("PATCH", billing, `{"scheduled":true}`, token).wantProblem("forbidden")
		e.do("DELETE", billing, "", token).wantProblem("forbidden")
	}
}

func TestInspectSeesAnotherCallersProducerByName(t *testing.T) {
	t.Parallel()
	const till = "/producers/till-1"
	e := newAuthEnv(t)
	e.do("PUT", till, "", e.token(t, "till", "produce")).wantStatus(201)

	support := e.grant(t, access.Grant{Name: "support", Scopes: []string{"inspect", "produce"}})
	e.get(till, support).wantStatus(200)
	e.get(till+"?owner=true", support).wantProblem("forbidden")
	e.do("PUT", till, "", support).wantProblem("forbidden")
	e.do("DELETE", till, "", support).wantProblem("forbidden")
}

func TestInspectSeesNoSecretAndNoResponse(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)
	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard"), e.root).wantStatus(201)
	support := e.token(t, "support", "inspect")

	const story = "/topics/t/story?partition=0&offset=0"
	for _, path := range []string{shopDeadLettersPath, story} {
		e.get(path, e.root).wantStatus(200).wantBodyContains(failingTargetResponse)
		e.get(path, support).wantStatus(200).wantBodyContains(`"error":"500"`)
	}

	paths := []string{story, "/topics/dead/records", "/topics/dead/records?contains=t/0/0"}
	fill := strings.NewReplacer("{topic}", "t", "{partition}", "0", "{consumer}", "shop")
	for route := range routeAccess {
		if pattern, isRead := strings.CutPrefix(route, "GET /topics"); isRead {
			paths = append(paths, "/topics"+fill.Replace(pattern))
		}
	}

	for _, path := range append(paths, "/findings", "/metrics") {
		got := string(e.unchecked().get(path, support).body)
		if strings.Contains(got, failingTargetResponse) || strings.Contains(got, hookSecret) {
			t.Errorf("%s = %s, want neither the target's response nor a secret", path, got)
		}
	}
}

func TestInspectSeesTheFindingsOfItsTopics(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)

	ofTopic := e.token(t, "support", "inspect:t$")
	isAboutLetters := func(f openapi.Finding) bool { return f.Code == "dead-letters" }
	isListed := poll(time.Minute, 20*time.Millisecond, func() bool {
		list := decodeBody[openapi.FindingList](e.get("/findings", ofTopic).wantStatus(200))
		return slices.ContainsFunc(list.Findings, isAboutLetters)
	})
	if !isListed {
		t.Fatal("the finding about the topic's dead letter is missing")
	}

	ofOthers := e.grant(t, access.Grant{Scopes: []string{"inspect:other.", "consume:t$"}})
	list := decodeBody[openapi.FindingList](e.get("/findings", ofOthers).wantStatus(200))
	if list.Open != 0 || len(list.Findings) != 0 || strings.Contains(list.Summary, "dead-letters") {
		t.Errorf("with inspect for other topics, the list is %+v, want no trace of the finding", list)
	}
}

func TestInspectFindsARecordByAnotherCallersKey(t *testing.T) {
	t.Parallel()
	const story = "/topics/t/story?idempotencyKey=k"
	e := newAuthEnv(t)
	e.createTopic("t")
	e.doJSON("POST", "/topics/t/records", "1", e.token(t, "tenant", "produce"), "Idempotency-Key: k").wantStatus(200)
	support := e.token(t, "support", "inspect")

	e.get(story, support).wantProblemDetail("unknown-key", `"tenant"`)
	e.get(story+"&owner=tenant", support).wantStatus(200)
	e.get(story+"&owner=tenant", e.token(t, "reader", "consume")).wantProblem("forbidden")
}

func TestInspectOnlyReadsADurableStream(t *testing.T) {
	t.Parallel()
	const stream = "/v1/stream/chat"
	l := newAuthEnv(t, withDurableStreams)
	support := l.token(t, "support", "inspect")
	e := l.unchecked()
	e.do("PUT", stream, "a", contentTypePlain, l.root).wantStatus(201)

	for method, want := range map[string]int{"GET": 200, "HEAD": 200, "PUT": 403, "POST": 403, "DELETE": 403} {
		e.do(method, stream, "", contentTypePlain, support).wantStatus(want)
	}
}
