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
	e := newAuthEnv(t, withWebhooks)
	partition, reader := e.createTopic("t"), e.token(t, "reader", "consume")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("stripe"), reader).wantProblem("forbidden")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("github"), e.root).wantStatus(201)
	e.doJSON("PUT", "/topics/t/source", sourceSettings("stripe"), e.root).wantStatus(200)

	const event, forged, resent = `{"id":"evt_1"}`, `{"id":"evt_1","forged":true}`, `{"id":"evt_1","try":2}`
	refused := e.doJSON("POST", "/hooks/t", forged, signedHeaders("stripe", "", event)...)
	if refused.wantProblem("bad-signature"); refused.header.Get("WWW-Authenticate") != "Signature" {
		t.Errorf("WWW-Authenticate = %q, want Signature", refused.header["Www-Authenticate"])
	}
	e.get("/topics/t/source/keys/evt_1", reader).wantProblem("unknown-key")

	first := decodeBody[openapi.AppendRecordResponse](e.doJSON("POST", "/hooks/t", event,
		signedHeaders("stripe", "", event)...).wantStatus(200))
	ignored := signedHeaders("stripe", "", resent, "Authorization: Bearer wrong", "Origin: https://other.example",
		"Sec-Fetch-Site: cross-site")
	again := decodeBody[openapi.AppendRecordResponse](
		e.unchecked().doJSON("POST", "/hooks/t/?a=1&a=%", resent, ignored...).wantStatus(200))
	if first.Duplicate {
		t.Error("first.Duplicate = true, want false")
	}
	if !again.Duplicate {
		t.Error("again.Duplicate = false, want true")
	}
	if *again.Offset != 0 {
		t.Errorf("again.Offset = %d, want 0", *again.Offset)
	}

	list := decodeBody[openapi.RecordList](e.get(partition+"/records", reader).wantStatus(200))
	if len(list.Records) != 1 {
		t.Fatalf("len(list.Records) = %d, want 1", len(list.Records))
	}
	if string(list.Records[0].Value) != event {
		t.Errorf("string(list.Records[0].Value) = %v, want %v", string(list.Records[0].Value), event)
	}
	if *list.Records[0].Key != "evt_1" {
		t.Errorf("list.Records[0].Key = %q, want %q", *list.Records[0].Key, "evt_1")
	}
	e.get("/topics/t/source/keys/evt_1", reader).wantStatus(200)
	e.get("/topics/t/keys/evt_1", e.root).wantStatus(404).wantBodyContains("/topics/t/source/keys/")

	shown := e.get("/topics/t/source", e.root).wantStatus(200)
	s := decodeBody[openapi.Source](shown)
	if s.SecretCount != 1 {
		t.Errorf("s.SecretCount = %d, want 1", s.SecretCount)
	}
	if s.MaxBytes != 1<<20 {
		t.Errorf("s.MaxBytes = %v, want %v", s.MaxBytes, 1<<20)
	}
	if len(s.Refusals) != 1 {
		t.Fatalf("len(s.Refusals) = %d, want 1", len(s.Refusals))
	}
	if s.Refusals[0].Code != "bad-signature" {
		t.Errorf("s.Refusals[0].Code = %q, want %q", s.Refusals[0].Code, "bad-signature")
	}
	if bytes.Contains(slices.Concat(shown.body, e.logText()), []byte(hookSecret[6:])) {
		t.Error("the secret is in the response or in the log")
	}

	e.get("/metrics", e.root).wantBodyContains(`oncelog_hook_requests_total{outcome="duplicate"} 1`,
		`oncelog_hook_requests_total{outcome="bad-signature"} 1`)

	e.do("DELETE", "/topics/t/source", "", e.root).wantStatus(204)
	e.get("/topics/t/source", e.root).wantProblem("unknown-source")
	e.doJSON("POST", "/hooks/t", event, signedHeaders("stripe", "", event)...).wantProblem("unknown-source")
}

func TestHookChecksInOrder(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks)
	e.doJSON("PUT", "/topics/t", `{"maxBatchBytes":100}`).wantStatus(201)
	large := strings.Repeat("1", 101)
	e.doJSON("POST", "/hooks/absent", large).wantProblem("unknown-source")
	e.doJSON("POST", "/hooks/t", large).wantProblem("unknown-source")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard")).wantStatus(201)
	if p := e.doJSON("POST", "/hooks/t", large).wantProblem("too-large"); *p.Limit != 100 {
		t.Errorf("Limit = %d, want 100", *p.Limit)
	}

	packed := func(body string) *response {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		z.Write([]byte(body))
		z.Close()
		return e.unchecked().doJSON("POST", "/hooks/t", b.String(),
			signedHeaders("standard", "id", body, "Content-Encoding: gzip")...)
	}

	packed(large).wantProblem("too-large")
	packed(large[1:]).wantStatus(200)
	e.doJSON("PUT", "/topics/t/source", sourceSettings("stripe")).wantStatus(200)
	e.doJSON("POST", "/hooks/t", `{}`).wantProblem("bad-signature")
	e.doJSON("POST", "/hooks/t", `{}`, signedHeaders("stripe", "", `{}`)...).wantProblem("malformed-request")
}

func TestHookRespondsAsEachSenderExpects(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	partition := e.createTopic("t")
	wantResponse := func(a *response, status int, media, body string) {
		t.Helper()
		if a.wantStatus(status); !strings.HasPrefix(a.header.Get("Content-Type"), media) || string(a.body) != body {
			t.Errorf("got headers %v and body %q, want %s and %q", a.header, a.body, media, body)
		}
	}

	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard")).wantStatus(201)
	wantResponse(e.get("/hooks/t"), 200, "", "")
	wantResponse(e.do("HEAD", "/hooks/t/", ""), 200, "", "")
	e.get("/hooks/t", signedHeaders("standard", "id", "")...).wantProblem("method-not-allowed")
	for _, method := range []string{"GET", "POST"} {
		a := e.do(method, "/hooks/t", "", "webhook-challenge: c").wantStatus(204)
		if !strings.HasPrefix(a.header.Get("webhook-challenge-response"), "v1,") {
			t.Errorf("%s: got headers %v, want a signed webhook-challenge-response", method, a.header)
		}
	}

	e.doJSON("PUT", "/topics/t/source", sourceSettings("slack")).wantStatus(200)
	const challenge = `{"type":"url_verification","challenge":"<b>"}`
	e.doJSON("POST", "/hooks/t", challenge).wantProblem("bad-signature")
	wantResponse(e.doJSON("POST", "/hooks/t", challenge, signedHeaders("slack", "", challenge)...),
		200, "text/plain", "<b>")
	if n := len(e.readRecords(partition).Records); n != 0 {
		t.Fatalf("got %d records after the handshakes, want 0", n)
	}

	const form = "Content-Type: application/x-www-form-urlencoded"
	for range 2 {
		wantResponse(e.do("POST", "/hooks/t", "command=x", signedHeaders("slack", "", "command=x", form)...), 200, "", "")
	}

	e.doJSON("PUT", "/topics/t/source",
		`{"preset":"twilio","secrets":["token"],"publicUrl":"https://log.example/hooks/t"}`).wantStatus(200)
	mac := hmac.New(sha1.New, []byte("token"))
	mac.Write([]byte("https://log.example/hooks/t?q=1Bodyhi"))
	signed := "X-Twilio-Signature: " + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	wantResponse(e.do("POST", "/hooks/t?q=1", "Body=hi", form, signed, "I-Twilio-Idempotency-Token: 1"),
		200, "text/xml", "<Response/>")
	if n := len(e.readRecords(partition).Records); n != 2 {
		t.Errorf("got %d records, want one for each of the 2 events", n)
	}
}

// A client that only knows a hook's URL cannot take the memory that appends need.
func TestUnverifiedBodiesShareAQuarter(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks, func(o *server.Options) {
		o.BodyMemory, o.MaxBodies, o.SlowAfter = 64<<20, 16, time.Hour
	}).unchecked()
	e.createTopic("t")
	e.doJSON("PUT", "/topics/t/source", sourceSettings("standard")).wantStatus(201)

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

	e.doJSON("POST", "/hooks/t", `{}`).wantProblem("overloaded")
	e.doJSON("POST", "/topics/t/records", `{}`).wantStatus(200)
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
	e.createTopic("t")

	const consumer = "/topics/t/consumers/c"
	e.get(consumer + "/push").wantProblem("unknown-push")
	e.doJSON("POST", "/topics/t/records", `"before"`).wantStatus(200)
	e.doJSON("PUT", consumer+"/push", `{"url":"https://127.0.0.2/"}`).wantProblem("target-refused")
	e.doJSON("PUT", consumer+"/push", `{"url":"https://shop.test/","timeoutMs":1}`).wantProblem("invalid-argument")
	e.get(consumer).wantProblem("unknown-consumer")

	made := e.doJSON("PUT", consumer+"/push",
		`{"url":"`+target.URL+`/hidden","from":"latest","headers":{"Authorization":"hidden"}}`).wantStatus(201)
	p := decodeBody[openapi.Push](made)
	if p.Target != target.URL {
		t.Errorf("p.Target = %v, want %v", p.Target, target.URL)
	}
	if p.TimeoutMs != 15_000 {
		t.Errorf("p.TimeoutMs = %v, want %v", p.TimeoutMs, 15_000)
	}
	if p.Partitions[0].NextOffset != 1 {
		t.Errorf("p.Partitions[0].NextOffset = %d, want 1", p.Partitions[0].NextOffset)
	}
	if p.HeaderNames[0] != "Authorization" {
		t.Errorf("p.HeaderNames[0] = %q, want %q", p.HeaderNames[0], "Authorization")
	}

	e.doJSON("PATCH", "/topics/t", `{"partitions":2}`).wantStatus(200)
	e.doJSON("POST", "/topics/t/records?partition=1", `"after"`).wantStatus(200)
	if got := <-bodies; got != `"after"` {
		t.Fatalf("the target got %s, want the record after", got)
	}

	e.doJSON("POST", consumer+"/claim", `{"member":"m"}`).wantProblem("consumer-pushed")
	e.doJSON("PUT", consumer+"/partitions/0", `{"nextOffset":1,"generation":1}`).wantProblem("consumer-pushed")
	e.doJSON("POST", "/transactions",
		`{"commits":[{"topic":"t","consumer":"c","partition":0,"nextOffset":1,"generation":1}]}`).
		wantProblem("consumer-pushed")
	e.do("DELETE", consumer, "").wantProblem("consumer-pushed")
	e.doJSON("PUT", consumer+"/partitions/0", `{"nextOffset":0,"rewind":true}`).wantStatus(200)
	if got := <-bodies; got != `"before"` {
		t.Fatalf("after the rewind, the target got %s, want the record before", got)
	}

	e.doJSON("PATCH", consumer+"/push", `{"paused":true,"url":"x"}`).wantProblem("invalid-argument")
	paused := e.doJSON("PATCH", consumer+"/push", `{"paused":true}`).wantStatus(200)
	if p := decodeBody[openapi.Push](paused); !p.Paused || *p.Attempts[len(p.Attempts)-1].Status != 200 {
		t.Errorf("push = %s, want it paused, with status 200 in its last attempt", paused.body)
	}
	if all := slices.Concat(made.body, paused.body, e.logText()); bytes.Contains(all, []byte("hidden")) {
		t.Errorf("got %s, want the target's path and headers hidden in the responses and the log", all)
	}

	e.do("DELETE", consumer+"/push", "").wantStatus(204)
	if c := decodeBody[openapi.Consumer](e.get(consumer).wantStatus(200)); c.Lag != 0 || c.Held != 0 {
		t.Errorf("after the push: got lag %d and %d held, want 0 and 0", c.Lag, c.Held)
	}
	e.doJSON("POST", consumer+"/claim", `{"member":"m"}`).wantStatus(200)
}

func TestPushNeedsTheRightsAndAKey(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t)
	e.createTopic("own")
	e.createTopic("other")
	admin := e.token(t, "anna", "admin", "own")

	const push = "/topics/own/consumers/c/push"
	e.doJSON("PUT", push, `{"url":"https://shop.test/"}`, e.token(t, "bert", "consume")).wantProblem("forbidden")
	e.doJSON("PUT", push, `{"url":"https://shop.test/","deadLetterTopic":"other"}`, admin).wantProblem("forbidden")
	e.doJSON("PUT", push, `{"url":"https://shop.test/"}`, admin).wantStatus(501).wantBodyContains("--secret-key-file")
	e.doJSON("PUT", "/topics/own/source", sourceSettings("stripe"), admin).wantStatus(501).
		wantBodyContains("--secret-key-file")
}
