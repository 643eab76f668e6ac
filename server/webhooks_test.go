package server_test

import (
	"bytes"
	"compress/gzip"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
)

func TestHookStoresAnEventOnce(t *testing.T) {
	t.Parallel()
	e := newLockedEnv(t, withWebhooks)
	partition, reader := e.topic("t"), e.token(t, "reader", "consume")
	e.json("PUT", "/topics/t/source", sourceOf("stripe"), reader).problem("forbidden")
	e.json("PUT", "/topics/t/source", sourceOf("github"), e.root).is(201)
	e.json("PUT", "/topics/t/source", sourceOf("stripe"), e.root).is(200)

	const event, forged, resent = `{"id":"evt_1"}`, `{"id":"evt_1","forged":true}`, `{"id":"evt_1","try":2}`
	refused := e.json("POST", "/hooks/t", forged, signedAs("stripe", "", event)...)
	if refused.problem("bad-signature"); refused.header.Get("WWW-Authenticate") != "Signature" {
		t.Errorf("the challenge is %q", refused.header["Www-Authenticate"])
	}
	e.get("/topics/t/source/keys/evt_1", reader).problem("unknown-key")
	first := as[openapi.AppendRecordResponse](e.json("POST", "/hooks/t", event, signedAs("stripe", "", event)...).is(200))
	ignored := signedAs("stripe", "", resent, "Authorization: Bearer wrong", "Origin: https://other.example",
		"Sec-Fetch-Site: cross-site")
	again := as[openapi.AppendRecordResponse](e.unchecked().json("POST", "/hooks/t/?a=1&a=%", resent, ignored...).is(200))
	if first.Duplicate || !again.Duplicate || *again.Offset != 0 {
		t.Errorf("first %+v, again %+v", first, again)
	}
	if list := as[openapi.RecordList](e.get(partition+"/records", reader).is(200)); len(list.Records) != 1 ||
		string(list.Records[0].Value) != event || *list.Records[0].Key != "evt_1" {
		t.Errorf("stored: %+v", list.Records)
	}
	e.get("/topics/t/source/keys/evt_1", reader).is(200)
	e.get("/topics/t/keys/evt_1", e.root).is(404).mentions("/topics/t/source/keys/")

	shown := e.get("/topics/t/source", e.root).is(200)
	if s := as[openapi.Source](shown); s.SecretCount != 1 || s.MaxBytes != 1<<20 || len(s.Refusals) != 1 ||
		s.Refusals[0].Code != "bad-signature" {
		t.Errorf("%+v", s)
	}
	if bytes.Contains(slices.Concat(shown.body, e.logText()), []byte(hookSecret[6:])) {
		t.Error("the secret is in the answer or in the log")
	}
	e.get("/metrics", e.root).mentions(`oncelog_hook_requests_total{outcome="duplicate"} 1`,
		`oncelog_hook_requests_total{outcome="bad-signature"} 1`)
	e.do("DELETE", "/topics/t/source", "", e.root).is(204)
	e.get("/topics/t/source", e.root).problem("unknown-source")
	e.json("POST", "/hooks/t", event, signedAs("stripe", "", event)...).problem("unknown-source")
}

func TestHookChecksInOrder(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks)
	e.json("PUT", "/topics/t", `{"maxBatchBytes":100}`).is(201)
	large := strings.Repeat("1", 101)
	e.json("POST", "/hooks/absent", large).problem("unknown-source")
	e.json("POST", "/hooks/t", large).problem("unknown-source")
	e.json("PUT", "/topics/t/source", sourceOf("standard")).is(201)
	if p := e.json("POST", "/hooks/t", large).problem("too-large"); *p.Limit != 100 {
		t.Errorf("%+v", p)
	}

	packed := func(body string) *answer {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		z.Write([]byte(body))
		z.Close()
		return e.unchecked().json("POST", "/hooks/t", b.String(), signedAs("standard", "id", body, "Content-Encoding: gzip")...)
	}

	packed(large).problem("too-large")
	packed(large[1:]).is(200)
	e.json("PUT", "/topics/t/source", sourceOf("stripe")).is(200)
	e.json("POST", "/hooks/t", `{}`).problem("bad-signature")
	e.json("POST", "/hooks/t", `{}`, signedAs("stripe", "", `{}`)...).problem("malformed-request")
}

func TestHookAnswersAsEachSenderExpects(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	partition := e.topic("t")
	says := func(a *answer, status int, media, body string) {
		t.Helper()
		if a.is(status); !strings.HasPrefix(a.header.Get("Content-Type"), media) || string(a.body) != body {
			t.Errorf("%v %q, want %s %q", a.header, a.body, media, body)
		}
	}
	e.json("PUT", "/topics/t/source", sourceOf("standard")).is(201)
	says(e.get("/hooks/t"), 200, "", "")
	says(e.do("HEAD", "/hooks/t/", ""), 200, "", "")
	e.get("/hooks/t", signedAs("standard", "id", "")...).problem("method-not-allowed")
	for _, method := range []string{"GET", "POST"} {
		if a := e.do(method, "/hooks/t", "", "webhook-challenge: c").is(204); !strings.HasPrefix(a.header.Get("webhook-challenge-response"), "v1,") {
			t.Errorf("%s: %v", method, a.header)
		}
	}

	e.json("PUT", "/topics/t/source", sourceOf("slack")).is(200)
	const challenge = `{"type":"url_verification","challenge":"<b>"}`
	e.json("POST", "/hooks/t", challenge).problem("bad-signature")
	says(e.json("POST", "/hooks/t", challenge, signedAs("slack", "", challenge)...), 200, "text/plain", "<b>")
	if n := len(e.records(partition).Records); n != 0 {
		t.Fatalf("handshakes have stored %d records", n)
	}
	const form = "Content-Type: application/x-www-form-urlencoded"
	for range 2 {
		says(e.do("POST", "/hooks/t", "command=x", signedAs("slack", "", "command=x", form)...), 200, "", "")
	}

	e.json("PUT", "/topics/t/source", `{"preset":"twilio","secrets":["token"],"publicUrl":"https://log.example/hooks/t"}`).is(200)
	mac := hmac.New(sha1.New, []byte("token"))
	mac.Write([]byte("https://log.example/hooks/t?q=1Bodyhi"))
	signed := "X-Twilio-Signature: " + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	says(e.do("POST", "/hooks/t?q=1", "Body=hi", form, signed, "I-Twilio-Idempotency-Token: 1"), 200, "text/xml", "<Response/>")
	if n := len(e.records(partition).Records); n != 2 {
		t.Errorf("%d records of two events", n)
	}
}

// TestUnverifiedBodiesShareAQuarter: whoever knows a hook's URL cannot take the memory that appends need.
func TestUnverifiedBodiesShareAQuarter(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks, func(o *server.Options) {
		o.BodyMemory, o.MaxBodies, o.SlowAfter = 64<<20, 16, time.Hour
	}).unchecked()
	e.topic("t")
	e.json("PUT", "/topics/t/source", sourceOf("standard")).is(201)

	for range 4 { // each counts as a sixteenth
		conn, err := net.Dial("tcp", strings.TrimPrefix(e.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "POST /hooks/t HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\nExpect: 100-continue\r\n\r\n")
		if _, err := conn.Read(make([]byte, 1)); err != nil { // the server asks for the body once it has memory for it
			t.Fatal(err)
		}
	}

	e.json("POST", "/hooks/t", `{}`).problem("overloaded")
	e.json("POST", "/topics/t/records", `{}`).is(200)
}

func TestPushIsTheConsumersOnlyWorker(t *testing.T) {
	t.Parallel()
	bodies := make(chan string, 10)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	defer target.Close()
	e := newBoltEnv(t, withWebhooks)
	defer e.server.Drain()
	e.topic("t")
	const consumer = "/topics/t/consumers/c"
	e.get(consumer + "/push").problem("unknown-push")
	e.json("POST", "/topics/t/records", `"before"`).is(200)
	e.json("PUT", consumer+"/push", `{"url":"https://127.0.0.2/"}`).problem("target-refused")
	e.json("PUT", consumer+"/push", `{"url":"https://shop.test/","timeoutMs":1}`).problem("invalid-argument")
	e.get(consumer).problem("unknown-consumer")
	made := e.json("PUT", consumer+"/push",
		`{"url":"`+target.URL+`/hidden","from":"latest","headers":{"Authorization":"hidden"}}`).is(201)
	if p := as[openapi.Push](made); p.Target != target.URL || p.TimeoutMs != 15_000 || p.Partitions[0].NextOffset != 1 ||
		p.HeaderNames[0] != "Authorization" {
		t.Errorf("%+v", p)
	}
	e.json("PATCH", "/topics/t", `{"partitions":2}`).is(200)
	e.json("POST", "/topics/t/records?partition=1", `"after"`).is(200)
	if got := <-bodies; got != `"after"` {
		t.Fatalf("the target got %s", got)
	}

	e.json("POST", consumer+"/claim", `{"member":"m"}`).problem("consumer-pushed")
	e.json("PUT", consumer+"/partitions/0", `{"nextOffset":1,"generation":1}`).problem("consumer-pushed")
	e.json("POST", "/transactions",
		`{"commits":[{"topic":"t","consumer":"c","partition":0,"nextOffset":1,"generation":1}]}`).problem("consumer-pushed")
	e.do("DELETE", consumer, "").problem("consumer-pushed")
	e.json("PUT", consumer+"/partitions/0", `{"nextOffset":0,"rewind":true}`).is(200)
	if got := <-bodies; got != `"before"` {
		t.Fatalf("after the rewind, the target got %s", got)
	}

	e.json("PATCH", consumer+"/push", `{"paused":true,"url":"x"}`).problem("invalid-argument")
	paused := e.json("PATCH", consumer+"/push", `{"paused":true}`).is(200)
	if p := as[openapi.Push](paused); !p.Paused || *p.Attempts[len(p.Attempts)-1].Status != 200 ||
		bytes.Contains(slices.Concat(made.body, paused.body, e.logText()), []byte("hidden")) {
		t.Errorf("%s", paused.body)
	}
	e.do("DELETE", consumer+"/push", "").is(204)
	if c := as[openapi.Consumer](e.get(consumer).is(200)); c.Lag != 0 || c.Held != 0 {
		t.Errorf("after the push: %+v", c)
	}
	e.json("POST", consumer+"/claim", `{"member":"m"}`).is(200)
}

func TestPushNeedsTheRightsAndAKey(t *testing.T) {
	t.Parallel()
	e := newLockedEnv(t)
	e.topic("own")
	e.topic("other")
	admin := e.token(t, "anna", "admin", "own")
	const push = "/topics/own/consumers/c/push"
	e.json("PUT", push, `{"url":"https://shop.test/"}`, e.token(t, "bert", "consume")).problem("forbidden")
	e.json("PUT", push, `{"url":"https://shop.test/","deadLetterTopic":"other"}`, admin).problem("forbidden")
	e.json("PUT", push, `{"url":"https://shop.test/"}`, admin).is(501).mentions("--secret-key-file")
	e.json("PUT", "/topics/own/source", sourceOf("stripe"), admin).is(501).mentions("--secret-key-file")
}
