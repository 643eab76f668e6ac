package server_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

// JSON that strict parsers refuse is stored byte for byte, and does not break reads.
func TestBodiesOfOtherSenders(t *testing.T) {
	t.Parallel()
	const raw = `,"contentType":"application/json"`
	deep := strings.Repeat("[", 600) + strings.Repeat("]", 600)
	e := newBoltEnv(t).unchecked() // The contract checks cannot parse such bodies.

	for i, tc := range []struct{ parameters, body, read string }{
		{"", `{"text":"cut \ud83d","id":"e"}`, `"valueText":"{\"text\":\"cut \\ud83d\",\"id\":\"e\"}"` + raw},
		{"", `{"a":1,"a":2,"id":"e"}`, `"valueText":"{\"a\":1,\"a\":2,\"id\":\"e\"}"` + raw},
		{"", `{"a":` + deep + `,"id":"e"}`, `"valueText":"{\"a\":[[[`},
		{"", byteOrderMark + `{"id":"e"}`, `"value":{"id":"e"}` + raw},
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
		p := e.createTopic(name)
		e.postTwice("/topics/"+name+"/records?idempotencyKeyFrom=body:/id", tc.body, contentTypeJSON+tc.parameters)
		e.wantValues(p, tc.body)

		read := e.get(p + "/records").wantStatus(200)
		decodeBody[openapi.RecordList](read)
		read.wantBodyContains(tc.read)
	}
}

func TestEmptyBodyIsARecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.postTwice("/topics/t/records?idempotencyKeyFrom=header:ce-id&headers=ce-*", "", contentTypeJSON, "Ce-Id: 1",
		"Ce-Type: ping")
	e.do("POST", "/topics/t/records", "").wantStatus(200)
	e.unchecked().do("POST", p+"/batches", "", "Content-Type: text/plain").wantStatus(200)
	e.wantValues(p, "", "", "")
	e.get(p + "/records").wantBodyContains(`"headers":[{"name":"ce-id","value":"1"},{"name":"ce-type","value":"ping"}]`)
}

func TestURLsOfOtherSenders(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked() // The contract has neither the trailing slash nor the senders' parameters.
	p := e.createTopic("t")
	e.postTwice(keyFromBodyPath+"&bodySHA256=0a1b&pid=7&a=%zz;b"+strings.Repeat("&tag=x", 30), `{"id":1}`, contentTypeJSON)
	e.postTwice("/topics/t/records/?idempotencyKeyFrom=body:/id", `{"id":2}`, contentTypeJSON)
	e.doJSON("POST", p+"/batches/", `{"records":[{"value":3}]}`).wantStatus(200)
	e.doJSON("POST", "/topics/t/records?idempotencyKeyfrom=digest", "4").wantProblem(malformed)
	e.do("DELETE", p+"/records/?before=1", "").wantProblem("not-found")
	e.wantValues(p, `{"id":1}`, `{"id":2}`, "3")
}

// The GET request with which a webhook sender tests its URL must return no records.
func TestSenderTestsItsURL(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	l.createTopic("t")
	token := strings.TrimPrefix(l.token(t, "shop", "produce", "t"), "Authorization: Bearer ")
	basic := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("x:"+token))

	l.postTwice(keyFromBodyPath, `{"id":"secret"}`, contentTypeJSON, basic)
	e := l.unchecked()
	e.do("HEAD", keyFromBodyPath, "", basic).wantStatus(200)

	for _, who := range []string{basic, l.root} {
		read := e.get(keyFromBodyPath, who).wantStatus(200)
		got := decodeBody[openapi.TopicRecordList](read)
		if len(got.Records) > 0 {
			t.Errorf("a test of the URL returned %+v, want no records", got)
		}
	}

	e.get(keyFromBodyPath).wantProblem("unauthenticated")
	e.get("/topics/t/records", "Authorization: Bearer "+token).wantProblem("forbidden")
	e.get("/topics/u/records?idempotencyKeyFrom=digest", basic).wantProblem("forbidden")
	e.get("/topics/typo/records?idempotencyKeyFrom=digest", basic).wantProblem("unknown-topic")
}

func TestIdempotencyKeysOfOtherSenders(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.createTopic("t")

	const records = "/topics/t/records"
	for _, key := range []string{"report 2026-01-02", "köp", `a"b\c`} {
		e.postTwice(records, "1", "Idempotency-Key: "+key)
	}

	e.get("/topics/t/keys/report%202026-01-02").wantStatus(200)
	e.postTwice(records+"?idempotencyKeyFrom=form:Sid", "Body=good+day&Sid=m1", contentTypeForm)
	e.get("/topics/t/keys/m1").wantStatus(200)

	long := strings.Repeat("x", 300)
	e.postTwice(keyFromBodyPath, `{"id":"`+long+`"}`, contentTypeJSON)
	e.get("/topics/t/keys/" + long).wantStatus(200)

	for _, parts := range [][2]string{{"/a", "1"}, {"/b", "1"}, {"/", "a1"}, {"/a", "a1"}} {
		e.postTwice(records+"?idempotencyKeyFrom=header:ce-source&idempotencyKeyFrom=header:ce-id", "1",
			"Ce-Source: "+parts[0], "Ce-Id: "+parts[1])
	}
	e.get("/topics/t/keys/%5B%22%2Fa%22,%221%22%5D").wantStatus(200)

	e.postTwice(records+"?idempotencyKeyFrom=digest", "a")
	e.postTwice(records+"?idempotencyKeyFrom=digest", "b")
	e.doJSON("POST", keyFromBodyPath, `{"ID":"e1"}`).wantStatus(400).wantBodyContains("/id: is missing")
}

// NDJSON is stored as one atomic batch, and only once.
func TestNDJSONFromLogShippers(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked() // The contract expects record objects in all NDJSON.
	const body = byteOrderMark + "{\"message\": \"a\"}\r\n\r\n  \n" + `{"m":"\ud83d","value":2}` + "\n\"c\""
	for i, media := range []string{"x-ndjson", "ndjson", "jsonl; charset=utf-8", "jsonlines", "x-jsonlines"} {
		name := fmt.Sprint("t", i)
		p, header := e.createTopic(name), "Content-Type: application/"+media
		if got := e.postTwice("/topics/"+name+"/records?idempotencyKeyFrom=digest", body, header); got.Count != 3 ||
			*got.Offset != 0 {
			t.Errorf("%s: got %+v, want 3 records from offset 0", media, got)
		}
		e.do("POST", p+"/batches", byteOrderMark+"{\"value\":1}\r\n\r\n{\"value\":2}\n\n\n", header).wantStatus(200)
		e.wantValues(p, `{"message": "a"}`, `{"m":"\ud83d","value":2}`, `"c"`, "1", "2")
		e.get(p + "/records").wantBodyContains(`"value":{"message": "a"}`)
	}

	p := e.createTopic("t")
	e.do("POST", "/topics/t/records", "1\n\n{\n", contentTypeNDJSON).wantStatus(400).wantBodyContains("line 3")
	e.do("POST", "/topics/t/records", "{}{}", contentTypeNDJSON).wantStatus(400).wantBodyContains("--data-binary")
	e.do("POST", keyFromBodyPath, "{\"id\":1}\n{\"id\":2}\n", contentTypeNDJSON).wantStatus(400).
		wantBodyContains("digest")
	e.do("POST", "/topics/t/records?key="+strings.Repeat("k", 8000), strings.Repeat("1\n", 60000), contentTypeNDJSON).
		wantStatus(413).wantBodyContains("of each line")
	e.do("POST", "/topics/t/records", "\n", contentTypeNDJSON).wantStatus(200).wantBodyContains(`"count":0`)
	e.wantValues(p)

	// The headers of a request are not part of its payload, so a retry may change them.
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n2\n", contentTypeNDJSON, orderKeyHeader, "X-Try: 1").
		wantStatus(200)
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n2\n", contentTypeNDJSON, orderKeyHeader, "X-Try: 2").
		wantStatus(200).wantBodyContains(`"duplicate":true`)
	e.do("POST", "/topics/t/records?key=k&headers=x-try", "1\n3\n", contentTypeNDJSON, orderKeyHeader, "X-Try: 3").
		wantProblem("key-reused")
	if got := e.readRecords(p).Records; len(got) != 2 || *got[1].Key != "k" || got[1].Headers[0].Value != "1" {
		t.Errorf("got %+v, want two records with the key k and the header of the first attempt", got)
	}
}
