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
	settings, fixed := startFailingTarget(t)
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
		t.Errorf("second dead letter = %+v, want offset 1, the error 500 and the target's response", l)
	}

	first := decodeBody[openapi.DeadLetterList](e.get(shopDeadLettersPath + "?limit=2").wantStatus(200))
	nextPage := e.get(shopDeadLettersPath + "?limit=2&pageToken=" + *first.NextPageToken).wantStatus(200)
	last := decodeBody[openapi.DeadLetterList](nextPage)
	if len(first.Items) != 2 {
		t.Errorf("first page = %+v, want 2 dead letters", first)
	}
	if len(last.Items) != 1 || last.Items[0].Offset != 2 {
		t.Errorf("last page = %+v, want only offset 2", last)
	}
	if last.Open != 3 || last.NextPageToken != nil || !last.Complete {
		t.Errorf("last page = %+v, want a complete list with 3 open and no next page", last)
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
		resent := e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`).wantStatus(200)
		got := decodeBody[openapi.ResendResponse](resent)
		if got.Result != want || got.Attempt.ID != *letters[0].ID {
			t.Errorf("resend = %s with %+v, want %s with the id %s", got.Result, got.Attempt, want, *letters[0].ID)
		}
		fixed.Store(true)
	}

	for _, want := range []int{1, 0} {
		if got := decodeBody[openapi.DismissResponse](e.doJSON("POST", shopDeadLettersPath+"/dismiss",
			`{"partition":0,"offset":1}`).wantStatus(200)); got.Dismissed != want {
			t.Errorf("%d dismissed, want %d", got.Dismissed, want)
		}
	}

	for i, want := range []string{"resent", "dismissed", "dead-letter"} {
		story := decodeBody[openapi.Story](e.get(fmt.Sprint("/topics/t/story?eventId=evt_", i)).wantStatus(200))
		if story.Offset != int64(i) || !story.Stored {
			t.Errorf("story = %+v, want a stored record at offset %d", story, i)
		}
		c := story.Consumers[0]
		if c.State != want || !c.Push {
			t.Errorf("offset %d: consumer = %+v, want a push in the state %s", i, c, want)
		}
		if c.Letter.Answer == nil || c.Attempt == nil {
			t.Errorf("offset %d: consumer = %+v, want the target's response and an attempt", i, c)
		}
	}
	if !strings.Contains(string(e.get("/metrics").body), gauge+"1") {
		t.Errorf("/metrics does not contain %q right after the resend and the dismissal", gauge+"1")
	}

	// Resends and dismissals are remembered when the push is deleted, but not when the consumer is.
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
	s := decodeBody[openapi.Story](e.get("/topics/t/story?idempotencyKey=second").wantStatus(200))
	if s.Offset != 1 || s.Stored || s.AppendedAt == nil {
		t.Errorf("story of a trimmed record = %+v, want offset 1 and appendedAt, but not stored", s)
	}
	if s := decodeBody[openapi.Story](e.get("/topics/t/story?partition=0&offset=2").wantStatus(200)); !s.Stored ||
		s.AppendedAt == nil ||
		len(s.Consumers) != 0 {
		t.Errorf("story of a stored record = %+v, want stored and appendedAt, and no consumers", s)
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
		resp := e.get("/topics/t/story?"+c.query, c.token).wantStatus(200)
		var got []string
		for _, consumer := range decodeBody[openapi.Story](resp).Consumers {
			got = append(got, consumer.Name+" "+consumer.State)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: consumers = %q, want %q", c.query, got, c.want)
		}
		if strings.Contains(string(resp.body), "no such customer") != (c.token == admin) {
			t.Errorf("%s: got %s, want the target's response for the admin and nobody else", c.query, resp.body)
		}
	}
}

func TestWorkersDeadLettersAreListed(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	defer e.server.Drain()
	e.doJSON("POST", e.createTopic("t")+"/batches", `{"records":[{"value":0},{"value":1},{"value":2},{"value":3}]}`).
		wantStatus(200)
	e.createTopic("dead")

	claimed := e.doJSON("POST", shopPath+"/claim", `{"member":"m"}`).wantStatus(200)
	generation := decodeBody[openapi.ClaimResponse](claimed).Claims[0].Generation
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
		t.Errorf("list before the first dead letter = %+v, want it complete and without a topic", list)
	}

	giveUp("t/0/1", 2, generation).wantStatus(200)
	if list := waitForDeadLetters(t, e, 1); *list.DeadLetterTopic != "dead" || list.Items[0].Error != "KeyError: x" ||
		list.Items[0].ID != nil {
		t.Errorf("list = %+v, want the topic dead, the worker's error and no id", list)
	}

	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":1}`).wantProblem("unknown-push")
	e.doJSON("POST", shopDeadLettersPath+"/dismiss", `{"all":true}`).wantStatus(200)
	giveUp("t/0/2", 3, generation).wantStatus(200)
	if list := waitForDeadLetters(t, e, 1); list.Items[0].Offset != 2 {
		t.Errorf("list after a dismissal = %+v, want offset 2", list)
	}
}
