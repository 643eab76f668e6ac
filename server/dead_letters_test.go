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
	settings, mended := brokenShop(t)
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	e.topic("dead")
	e.get(shopLetter).problem("unknown-consumer")
	e.json("POST", shopResend, `{"partition":0,"offset":0}`).problem("unknown-push")
	e.json("PUT", "/topics/t/source", sourceOf("standard")).is(201)
	e.json("PUT", shop+"/push", settings).is(201)
	for _, id := range []string{"evt_0", "evt_1", "evt_2"} {
		e.json("POST", "/hooks/t", "{}", signedAs("standard", id, "{}")...).is(200)
	}
	letters := awaitLetters(t, e, 3).Items
	if l := letters[1]; l.Offset != 1 || l.Error != "500" || *l.Answer != "<b>no such customer</b>" {
		t.Errorf("%+v", l)
	}
	first := as[openapi.DeadLetterList](e.get(shopLetter + "?limit=2").is(200))
	last := as[openapi.DeadLetterList](e.get(shopLetter + "?limit=2&pageToken=" + *first.NextPageToken).is(200))
	if len(first.Items) != 2 || len(last.Items) != 1 || last.Items[0].Offset != 2 || last.Open != 3 ||
		last.NextPageToken != nil || !last.Complete {
		t.Errorf("pages %+v and %+v", first, last)
	}
	const gauge = `oncelog_dead_letters_open{consumer="shop",topic="t"} `
	for deadline := time.Now().Add(time.Minute); !strings.Contains(string(e.get("/metrics").body), gauge+"3"); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the gauge does not show 3 letters")
		}
	}

	for _, body := range []string{
		`{}`, `{"all":false}`, `{"all":null}`, `{"partition":0}`, `{"offset":0}`, `{"partition":0,"offset":-1}`,
		`{"partition":0,"offset":0,"all":true}`, `{"partition":0,"offset":0,"all":false}`, `{"partition":"0","offset":0}`,
	} {
		e.json("POST", shopLetter+"/dismiss", body).problem("malformed-request")
		e.json("POST", shopResend, body).problem("malformed-request")
	}
	e.json("POST", shopResend, `{"partition":0,"offset":3}`).problem("offset-out-of-range")
	e.json("PATCH", shop+"/push", `{"paused":true}`).is(200)
	e.json("POST", shopResend, `{"partition":0,"offset":0}`).problem("push-paused")
	e.json("PATCH", shop+"/push", `{"paused":false}`).is(200)

	for _, want := range []string{"failed", "accepted"} {
		got := as[openapi.ResendResponse](e.json("POST", shopResend, `{"partition":0,"offset":0}`).is(200))
		if got.Result != want || got.Attempt.ID != *letters[0].ID {
			t.Errorf("%s with %+v, want %s", got.Result, got.Attempt, want)
		}
		mended.Store(true)
	}
	for _, want := range []int{1, 0} {
		if got := as[openapi.DismissResponse](e.json("POST", shopLetter+"/dismiss", `{"partition":0,"offset":1}`).is(200)); got.Dismissed != want {
			t.Errorf("%d dismissed, want %d", got.Dismissed, want)
		}
	}
	for i, want := range []string{"resent", "dismissed", "dead-letter"} {
		story := as[openapi.Story](e.get(fmt.Sprint("/topics/t/story?eventId=evt_", i)).is(200))
		if c := story.Consumers[0]; story.Offset != int64(i) || !story.Stored || c.State != want || !c.Push ||
			c.Letter.Answer == nil || c.Attempt == nil {
			t.Errorf("%+v, want %s", story, want)
		}
	}
	if !strings.Contains(string(e.get("/metrics").body), gauge+"1") {
		t.Error("the gauge does not follow the marks at once")
	}

	// The marks outlive the push, and go with the consumer.
	e.do("DELETE", shop+"/push", "").is(204)
	e.json("PUT", shop+"/push", settings).is(201)
	awaitLetters(t, e, 1)
	e.do("DELETE", shop+"/push", "").is(204)
	e.do("DELETE", shop, "").is(204)
	e.json("PUT", shop+"/push", settings).is(201)
	awaitLetters(t, e, 3)
}

func TestStoryNamesARecordInOneWay(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.topic("t")
	e.json("POST", p+"/batches", one, "Idempotency-Key: first").is(200)
	e.json("POST", p+"/batches", `{"records":[{"value":1},{"value":2}]}`, "Idempotency-Key: second").is(200)

	for _, query := range []string{
		"", "partition=0", "offset=0", "eventId=", "eventId=a&idempotencyKey=first", "idempotencyKey=first&offset=0",
		"eventId=a&owner=b", "partition=0&offset=0&owner=b", "partition=0&offset=-1", "id=a",
	} {
		e.get("/topics/t/story?" + query).problem("malformed-request")
	}

	e.get("/topics/t/story?eventId=first").problem("unknown-key")
	e.get("/topics/t/story?partition=0&offset=3").problem("offset-out-of-range")
	e.do("DELETE", p+"/records?before=2", "").is(200)
	if s := as[openapi.Story](e.get("/topics/t/story?idempotencyKey=second").is(200)); s.Offset != 1 || s.Stored ||
		s.AppendedAt == nil {
		t.Errorf("a trimmed record by its key: %+v", s)
	}
	if s := as[openapi.Story](e.get("/topics/t/story?partition=0&offset=2").is(200)); !s.Stored || s.AppendedAt == nil ||
		len(s.Consumers) != 0 {
		t.Errorf("a stored record: %+v", s)
	}
}

func TestStoryShowsWhatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	settings, _ := brokenShop(t)
	e := newLockedEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	e.topic("dead")
	admin, anna, bert := e.root, e.token(t, "anna", "consume"), e.token(t, "bert", "consume")
	e.json("POST", "/topics/t/records", "1", e.token(t, "anna", "produce"), "Idempotency-Key: k").is(200)
	e.json("POST", "/topics/t/consumers/annas/claim", `{"member":"m"}`, anna).is(200)
	e.json("PUT", shop+"/push", settings, admin).is(201)
	awaitLetters(t, e.env, 1, admin)

	e.get(shopLetter, anna).problem("forbidden")
	e.json("POST", shopLetter+"/dismiss", `{"all":true}`, anna).problem("forbidden")
	e.json("POST", shopResend, `{"partition":0,"offset":0}`, anna).problem("forbidden")
	e.get("/topics/t/story?idempotencyKey=k", bert).problem("unknown-key")
	e.get("/topics/t/story?idempotencyKey=k&owner=anna", bert).problem("forbidden")
	for _, c := range []struct {
		token, query string
		want         []string
	}{
		{admin, "idempotencyKey=k&owner=anna", []string{"annas waiting", "shop dead-letter"}},
		{anna, "idempotencyKey=k", []string{"annas waiting", "shop dead-letter"}},
		{bert, "partition=0&offset=0", []string{"shop dead-letter"}},
	} {
		answer := e.get("/topics/t/story?"+c.query, c.token).is(200)
		var got []string
		for _, consumer := range as[openapi.Story](answer).Consumers {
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
	e.json("POST", e.topic("t")+"/batches", `{"records":[{"value":0},{"value":1},{"value":2},{"value":3}]}`).is(200)
	e.topic("dead")

	generation := as[openapi.ClaimResponse](e.json("POST", shop+"/claim", `{"member":"m"}`).is(200)).Claims[0].Generation
	giveUp := func(origin string, next, generation int64) *answer {
		return e.json("POST", "/transactions", fmt.Sprintf(`{
			"appends":[{"topic":"dead","partition":0,"records":[{"value":1,"headers":[
				{"name":"oncelog-origin","value":%q},{"name":"oncelog-error","value":"KeyError: x"}]}]}],
			"commits":[{"topic":"t","consumer":"shop","partition":0,"nextOffset":%d,"generation":%d}]}`, origin, next, generation),
			fmt.Sprint("Idempotency-Key: ", origin, generation))
	}

	giveUp("other/0/0", 1, generation).is(200)
	giveUp("t/0/1", 2, generation+1).problem("consumer-fenced")
	if list := awaitLetters(t, e, 0); list.DeadLetterTopic != nil || !list.Complete {
		t.Errorf("before its first letter: %+v", list)
	}

	giveUp("t/0/1", 2, generation).is(200)
	if list := awaitLetters(t, e, 1); *list.DeadLetterTopic != "dead" || list.Items[0].Error != "KeyError: x" ||
		list.Items[0].ID != nil {
		t.Errorf("%+v", list)
	}

	e.json("POST", shopResend, `{"partition":0,"offset":1}`).problem("unknown-push")
	e.json("POST", shopLetter+"/dismiss", `{"all":true}`).is(200)
	giveUp("t/0/2", 3, generation).is(200)
	if list := awaitLetters(t, e, 1); list.Items[0].Offset != 2 {
		t.Errorf("after a dismissal: %+v", list)
	}
}
