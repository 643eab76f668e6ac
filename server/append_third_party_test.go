package server_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

func TestBodiesOfOtherSenders(t *testing.T) {
	t.Parallel()
	const raw = `,"contentType":"application/json"`
	deep := strings.Repeat("[", 600) + strings.Repeat("]", 600)
	e := newBoltEnv(t).unchecked() // the checks cannot read such bodies
	for i, tc := range []struct{ parameters, body, read string }{
		{"", `{"text":"cut \ud83d","id":"e"}`, `"valueText":"{\"text\":\"cut \\ud83d\",\"id\":\"e\"}"` + raw},
		{"", `{"a":1,"a":2,"id":"e"}`, `"valueText":"{\"a\":1,\"a\":2,\"id\":\"e\"}"` + raw},
		{"", `{"a":` + deep + `,"id":"e"}`, `"valueText":"{\"a\":[[[`},
		{"", byteOrder + `{"id":"e"}`, `"value":{"id":"e"}` + raw},
		{"", "{\"id\":\"order 17\"}\r\n\r\n", `"value":{"id":"order 17"}`},
		{"", `{"id":"köp-17"}`, `"value":{"id":"köp-17"}`},
		{"; charset=utf8", `{"id":"Malmö"}`, `"value":{"id":"Malmö"}`},
		{"; charset=utf-8;", `{"id":"e"}`, `"value":{"id":"e"}`},
		{"; utf-8", `{"id":"e"}`, `"value":{"id":"e"}`},
		{";charset=ISO-8859-1", `{"id":"e"}`, `"value":{"id":"e"}`},
		{
			";charset=ISO-8859-1", "{\"id\":\"\xf6\"}",
			`"valueBase64":"eyJpZCI6IvYifQ==","contentType":"application/json;charset=ISO-8859-1"`,
		},
	} {
		name := fmt.Sprint("t", i)
		p := e.topic(name)
		e.postTwice("/topics/"+name+"/records?idempotencyKeyFrom=body:/id", tc.body, saysJSON+tc.parameters)
		e.holdsBytes(p, tc.body)
		read := e.get(p + "/records").is(200)
		as[openapi.RecordList](read)
		read.mentions(tc.read)
	}
}

func TestEmptyBodyIsARecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.topic("t")
	e.postTwice("/topics/t/records?idempotencyKeyFrom=header:ce-id&headers=ce-*", "", saysJSON, "Ce-Id: 1", "Ce-Type: ping")
	e.do("POST", "/topics/t/records", "").is(200)
	e.unchecked().do("POST", p+"/batches", "", "Content-Type: text/plain").is(200)
	e.holdsBytes(p, "", "", "")
	e.get(p + "/records").mentions(`"headers":[{"name":"ce-id","value":"1"},{"name":"ce-type","value":"ping"}]`)
}

func TestURLsOfOtherSenders(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked() // the document has neither the slash nor the senders' parameters
	p := e.topic("t")
	e.postTwice(byBodyID+"&bodySHA256=0a1b&pid=7&a=%zz;b"+strings.Repeat("&tag=x", 30), `{"id":1}`, saysJSON)
	e.postTwice("/topics/t/records/?idempotencyKeyFrom=body:/id", `{"id":2}`, saysJSON)
	e.json("POST", p+"/batches/", `{"records":[{"value":3}]}`).is(200)
	e.json("POST", "/topics/t/records?idempotencyKeyfrom=digest", "4").problem(malformed)
	e.do("DELETE", p+"/records/?before=1", "").problem("not-found")
	e.holdsBytes(p, `{"id":1}`, `{"id":2}`, "3")
}

func TestSenderTestsItsURL(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, openBolt(t, t.TempDir()), access.Options{})
	l.topic("t")
	token := strings.TrimPrefix(l.token(t, "shop", "produce", "t"), "Authorization: Bearer ")
	basic := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+token))
	l.postTwice(byBodyID, `{"id":"secret"}`, saysJSON, basic)
	e := l.unchecked()
	e.do("HEAD", byBodyID, "", basic).is(200)

	for _, who := range []string{basic, l.root} {
		if got := as[openapi.TopicRecordList](e.get(byBodyID+"&challenge=1&from=earliest", who).is(200)); len(got.Records) > 0 {
			t.Errorf("a test of the URL has read %+v", got)
		}
	}

	e.get(byBodyID).problem("unauthenticated")
	e.get("/topics/t/records", "Authorization: Bearer "+token).problem("forbidden")
	e.get("/topics/u/records?idempotencyKeyFrom=digest", basic).problem("forbidden")
	e.get("/topics/typo/records?idempotencyKeyFrom=digest", basic).problem("unknown-topic")
}

func TestIdempotencyKeysOfOtherSenders(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.topic("t")

	const records = "/topics/t/records"
	for _, key := range []string{"report 2026-01-02", "köp", `a"b\c`} {
		e.postTwice(records, "1", "Idempotency-Key: "+key)
	}

	e.get("/topics/t/keys/report%202026-01-02").is(200)
	e.postTwice(records+"?idempotencyKeyFrom=form:Sid", "Body=good+day&Sid=m1", form)
	e.get("/topics/t/keys/m1").is(200)
	long := strings.Repeat("x", 300)
	e.postTwice(byBodyID, `{"id":"`+long+`"}`, saysJSON)
	e.get("/topics/t/keys/" + long).is(200)

	for _, parts := range [][2]string{{"/a", "1"}, {"/b", "1"}, {"/", "a1"}, {"/a", "a1"}} {
		e.postTwice(records+"?idempotencyKeyFrom=header:ce-source&idempotencyKeyFrom=header:ce-id", "1",
			"Ce-Source: "+parts[0], "Ce-Id: "+parts[1])
	}
	e.get("/topics/t/keys/%5B%22%2Fa%22,%221%22%5D").is(200)
	e.postTwice(records+"?idempotencyKeyFrom=digest", "a")
	e.postTwice(records+"?idempotencyKeyFrom=digest", "b")
	e.json("POST", byBodyID, `{"ID":"e1"}`).is(400).mentions("/id: is missing")
}

func TestLinesOfShippers(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked() // the checks take all NDJSON for record objects
	const body = byteOrder + "{\"message\": \"a\"}\r\n\r\n  \n" + `{"m":"\ud83d","value":2}` + "\n\"c\""
	for i, media := range []string{"x-ndjson", "ndjson", "jsonl; charset=utf-8", "jsonlines", "x-jsonlines"} {
		name := fmt.Sprint("t", i)
		p, header := e.topic(name), "Content-Type: application/"+media
		if got := e.postTwice("/topics/"+name+"/records?idempotencyKeyFrom=digest", body, header); got.Count != 3 ||
			*got.Offset != 0 {
			t.Errorf("%s: %+v", media, got)
		}
		e.do("POST", p+"/batches", byteOrder+"{\"value\":1}\r\n\r\n{\"value\":2}\n\n\n", header).is(200)
		e.holdsBytes(p, `{"message": "a"}`, `{"m":"\ud83d","value":2}`, `"c"`, "1", "2")
		e.get(p + "/records").mentions(`"value":{"message": "a"}`)
	}

	p := e.topic("t")
	e.do("POST", "/topics/t/records", "1\n\n{\n", saysNDJSON).is(400).mentions("line 3")
	e.do("POST", "/topics/t/records", "{}{}", saysNDJSON).is(400).mentions("--data-binary")
	e.do("POST", byBodyID, "{\"id\":1}\n{\"id\":2}\n", saysNDJSON).is(400).mentions("digest")
	e.do("POST", "/topics/t/records?key="+strings.Repeat("k", 8000), strings.Repeat("1\n", 60000), saysNDJSON).is(413).mentions("of each line")
	e.do("POST", "/topics/t/records", "\n", saysNDJSON).is(200).mentions(`"count":0`)
	e.holdsBytes(p)

	// The headers of a request are no part of its payload.
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n2\n", saysNDJSON, key17, "X-Try: 1").is(200)
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n2\n", saysNDJSON, key17, "X-Try: 2").is(200).mentions(`"duplicate":true`)
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n3\n", saysNDJSON, key17, "X-Try: 3").problem("key-reused")
	if got := e.records(p).Records; len(got) != 2 || *got[1].Key != "k" || got[1].Headers[0].Value != "1" {
		t.Errorf("%+v", got)
	}
}
