package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func TestDeadLetterRoutes(t *testing.T) {
	t.Parallel()
	settings, mended := startFailingTarget(t)
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()
	e.createTopic("t")
	e.createTopic("dead")
	e.get(shopDeadLettersPath).wantProblem("unknown-consumer")
	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`).wantProblem("unknown-push")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard")).wantStatus(201)
	e.doJSON("PUT", shopPath+"/push", settings).wantStatus(201)
	for _, id := range []string{"evt_0", "evt_1", "evt_2"} {
		e.doJSON("POST", "/hooks/t", "{}", signedHeaders("standard", id, "{}")...).wantStatus(200)
	}
	letters := waitForDeadLetters(t, e, 3).Items
	if l := letters[1]; l.Offset != 1 || l.Error != "500" || *l.Answer != "<b>no such customer</b>" {
		t.Errorf("%+v", l)
	}
	first := decodeBody[openapi.DeadLetterList](e.get(shopDeadLettersPath + "?limit=2").wantStatus(200))
	last := decodeBody[openapi.DeadLetterList](e.get(shopDeadLettersPath + "?limit=2&pageToken=" + *first.NextPageToken).wantStatus(200))
	if len(first.Items) != 2 || len(last.Items) != 1 || last.Items[0].Offset != 2 || last.Open != 3 ||
		last.NextPageToken != nil || !last.Complete {
		t.Errorf("pages %+v and %+v", first, last)
	}
	const gauge = `oncelog_dead_letters_open{consumer="shop",topic="t"} `
	gaugeShowsThree := func() bool { return strings.Contains(string(e.get("/metrics").body), gauge+"3") }
	if !poll(time.Minute, 50*time.Millisecond, gaugeShowsThree) {
		t.Fatalf("/metrics does not contain %q after a minute", gauge+"3")
	}

	for _, body := range []string{
		`{}`, `{"all":false}`, `{"all":null}`, `{"partition":0}`, `{"offset":0}`, `{"partition":0,"offset":-1}`,
		`{"partition":0,"offset":0,"all":true}`, `{"partition":0,"offset":0,"all":false}`, `{"partition":"0","offset":0}`,
	} {
		e.doJSON("POST", shopDeadLettersPath+"/dismiss", body).wantProblem("malformed-request")
		e.doJSON("POST", shopResendPath, body).wantProblem("malformed-request")
	}
	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":3}`).wantProblem("offset-out-of-range")
	e.doJSON("PATCH", shopPath+"/push", `{"paused":true}`).wantStatus(200)
	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`).wantProblem("push-paused")
	e.doJSON("PATCH", shopPath+"/push", `{"paused":false}`).wantStatus(200)

	for _, want := range []string{"failed", "accepted"} {
		got := decodeBody[openapi.ResendResponse](e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`).wantStatus(200))
		if got.Result != want || got.Attempt.ID != *letters[0].ID {
			t.Errorf("%s with %+v, want %s", got.Result, got.Attempt, want)
		}
		mended.Store(true)
	}
	for _, want := range []int{1, 0} {
		if got := decodeBody[openapi.DismissResponse](e.doJSON("POST", shopDeadLettersPath+"/dismiss",
			`{"partition":0,"offset":1}`).wantStatus(200)); got.Dismissed != want {
			t.Errorf("%d dismissed, want %d", got.Dismissed, want)
		}
	}
	for i, want := range []string{"resent", "dismissed", "dead-letter"} {
		story := decodeBody[openapi.Story](e.get(fmt.Sprint("/topics/t/story?eventId=evt_", i)).wantStatus(200))
		if c := story.Consumers[0]; story.Offset != int64(i) || !story.Stored || c.State != want || !c.Push ||
			c.Letter.Answer == nil || c.Attempt == nil {
			t.Errorf("%+v, want %s", story, want)
		}
	}
	if !strings.Contains(string(e.get("/metrics").body), gauge+"1") {
		t.Error("the gauge does not follow the marks at once")
	}

	// The marks outlive the push, and go with the consumer.
	e.do("DELETE", shopPath+"/push", "").wantStatus(204)
	e.doJSON("PUT", shopPath+"/push", settings).wantStatus(201)
	waitForDeadLetters(t, e, 1)
	e.do("DELETE", shopPath+"/push", "").wantStatus(204)
	e.do("DELETE", shopPath, "").wantStatus(204)
	e.doJSON("PUT", shopPath+"/push", settings).wantStatus(201)
	waitForDeadLetters(t, e, 3)
}

func TestStoryNamesARecordInOneWay(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", oneRecordBatch, "Idempotency-Key: first").wantStatus(200)
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1},{"value":2}]}`, "Idempotency-Key: second").wantStatus(200)

	for _, query := range []string{
		"", "partition=0", "offset=0", "eventId=", "eventId=a&idempotencyKey=first", "idempotencyKey=first&offset=0",
		"eventId=a&owner=b", "partition=0&offset=0&owner=b", "partition=0&offset=-1", "id=a",
	} {
		e.get("/topics/t/story?" + query).wantProblem("malformed-request")
	}

	e.get("/topics/t/story?eventId=first").wantProblem("unknown-key")
	e.get("/topics/t/story?partition=0&offset=3").wantProblem("offset-out-of-range")
	e.do("DELETE", p+"/records?before=2", "").wantStatus(200)
	if s := decodeBody[openapi.Story](e.get("/topics/t/story?idempotencyKey=second").wantStatus(200)); s.Offset != 1 || s.Stored ||
		s.AppendedAt == nil {
		t.Errorf("a trimmed record by its key: %+v", s)
	}
	if s := decodeBody[openapi.Story](e.get("/topics/t/story?partition=0&offset=2").wantStatus(200)); !s.Stored ||
		s.AppendedAt == nil ||
		len(s.Consumers) != 0 {
		t.Errorf("a stored record: %+v", s)
	}
}

func TestStoryShowsWhatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	settings, _ := startFailingTarget(t)
	e := newAuthEnv(t, withWebhooks)
	defer e.server.Drain()
	e.createTopic("t")
	e.createTopic("dead")
	admin, anna, bert := e.root, e.token(t, "anna", "consume"), e.token(t, "bert", "consume")
	e.doJSON("POST", "/topics/t/records", "1", e.token(t, "anna", "produce"), "Idempotency-Key: k").wantStatus(200)
	e.doJSON("POST", "/topics/t/consumers/annas/claim", `{"member":"m"}`, anna).wantStatus(200)
	e.doJSON("PUT", shopPath+"/push", settings, admin).wantStatus(201)
	waitForDeadLetters(t, e.env, 1, admin)

	e.get(shopDeadLettersPath, anna).wantProblem("forbidden")
	e.doJSON("POST", shopDeadLettersPath+"/dismiss", `{"all":true}`, anna).wantProblem("forbidden")
	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`, anna).wantProblem("forbidden")
	e.get("/topics/t/story?idempotencyKey=k", bert).wantProblem("unknown-key")
	e.get("/topics/t/story?idempotencyKey=k&owner=anna", bert).wantProblem("forbidden")
	for _, c := range []struct {
		token, query string
		want         []string
	}{
		{admin, "idempotencyKey=k&owner=anna", []string{"annas waiting", "shop dead-letter"}},
		{anna, "idempotencyKey=k", []string{"annas waiting", "shop dead-letter"}},
		{bert, "partition=0&offset=0", []string{"shop dead-letter"}},
	} {
		answer := e.get("/topics/t/story?"+c.query, c.token).wantStatus(200)
		var got []string
		for _, consumer := range decodeBody[openapi.Story](answer).Consumers {
			got = append(got, consumer.Name+" "+consumer.State)
		}
		if !slices.Equal(got, c.want) || strings.Contains(string(answer.body), "no such customer") != (c.token == admin) {
			t.Errorf("%s: %s", c.query, answer.body)
		}
	}
}

func TestWorkersDeadLettersAreListed(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	defer e.server.Drain()
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[{"value":0},{"value":1},{"value":2},{"value":3}]}`).wantStatus(200)
	e.createTopic("dead")

	generation := decodeBody[openapi.ClaimResponse](e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`).wantStatus(200)).Claims[0].Generation
	giveUp := func(origin string, next, generation int64) *response {
		return e.doJSON("POST", "/transactions", fmt.Sprintf(`{
			"appends":[{"topic":"dead","partition":0,"records":[{"value":1,"headers":[
				{"name":"oncelog-origin","value":%q},{"name":"oncelog-error","value":"KeyError: x"}]}]}],
			"commits":[{"topic":"t","consumer":"shop","partition":0,"nextOffset":%d,"generation":%d}]}`, origin, next, generation),
			fmt.Sprint("Idempotency-Key: ", origin, generation))
	}

	giveUp("other/0/0", 1, generation).wantStatus(200)
	giveUp("t/0/1", 2, generation+1).wantProblem("consumer-fenced")
	if list := waitForDeadLetters(t, e, 0); list.DeadLetterTopic != nil || !list.Complete {
		t.Errorf("before its first letter: %+v", list)
	}

	giveUp("t/0/1", 2, generation).wantStatus(200)
	if list := waitForDeadLetters(t, e, 1); *list.DeadLetterTopic != "dead" || list.Items[0].Error != "KeyError: x" ||
		list.Items[0].ID != nil {
		t.Errorf("%+v", list)
	}

	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":1}`).wantProblem("unknown-push")
	e.doJSON("POST", shopDeadLettersPath+"/dismiss", `{"all":true}`).wantStatus(200)
	giveUp("t/0/2", 3, generation).wantStatus(200)
	if list := waitForDeadLetters(t, e, 1); list.Items[0].Offset != 2 {
		t.Errorf("after a dismissal: %+v", list)
	}
}
