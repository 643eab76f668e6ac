package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestEnvelopesFromTextFiles(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.json("PUT", "/topics/t", byteOrder+"{\"partitions\":2}\r\n\r\n").is(201).mentions(`"partitions":2`)
	p := "/topics/t/partitions/0"
	e.json("POST", p+"/batches", byteOrder+"{\"records\":[\r\n{\"value\":1}]}\r\n").is(200)
	e.json("POST", "/transactions", byteOrder+`{"appends":[{"topic":"t","partition":0,"records":[{"value":2}]}]}`, key17).is(200)
	e.do("POST", p+"/batches", byteOrder+`{"records":[{"value":1}]}`, form).problem("unsupported-media-type")

	for name, body := range map[string]string{
		"UTF-16": "\xff\xfe{\x00}\x00", "in UTF-16": "\x00{\x00}", "gzip": gzipped(t, "{}"),
	} {
		for _, path := range []string{"/topics", "/topics/t/records", p + "/batches", "/transactions"} {
			e.json("POST", path, body).is(400).mentions(name)
		}
		e.do("POST", "/topics/t/records", body, saysNDJSON).is(400).mentions(name)
	}

	e.do("POST", p+"/batches", "// exported\n", saysNDJSON).is(400).mentions("line 1: is not valid JSON: invalid character '/'")
	e.holdsBytes(p, "1", "2")
}

func TestNullIsAbsent(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.json("PUT", "/topics/t", `{"partitions":null,"retentionMs":null,"requireIdempotence":null}`).is(201).mentions(`"partitions":1`)

	p := "/topics/t/partitions/0"
	e.json("POST", p+"/batches", `{"pid":null,"epoch":null,"baseSeq":null,"expectedOffset":null,"records":[
		{"key":null,"keyBase64":null,"headers":null,"timestamp":null,"contentType":null,"valueText":null,"value":1},
		{"valueText":"a","value":null,"valueBase64":null},
		{"value":null,"valueText":null}]}`).is(200)

	got := e.records(p).Records
	if len(got) != 3 || got[0].Key != nil || string(got[0].Value) != "1" || *got[1].ValueText != "a" ||
		string(got[2].Value) != "null" {
		t.Errorf("%+v", got)
	}

	e.json("POST", "/topics/t/consumers/c/claim", `{"member":"m","limit":null,"from":null,"values":null}`).is(200)
	e.json("PUT", "/topics/t/consumers/c/partitions/0", `{"nextOffset":1,"generation":null,"rewind":null}`).is(200)
	e.json("PUT", "/topics/t/consumers/c/partitions/0", `{"nextOffset":null}`).problem(malformed)
	e.json("PUT", "/topics/u", `{"partition":null}`).is(400).mentions("unknown member")
	e.json("POST", p+"/batches", `{"records":[{"value":1,"kee":null}]}`).is(400).mentions("unknown member")
	e.json("POST", p+"/batches", `{"records":[{"value":1,"key":null,"key":"k"}]}`).is(400).mentions("more than once")
}

func TestTimesOfDatabases(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	p := e.topic("t")
	e.do("POST", p+"/batches", `{"value":1,"timestamp":"2026-01-02 04:00:00.123456+01"}`, saysNDJSON).is(200)
	e.do("POST", p+"/batches", `{"value":1,"timestamp":"2026-01-02 04:00:00"}`, saysNDJSON).is(400).mentions("no time zone")
	for _, from := range []string{"2001-01-02%2004:00:00+01", "2001-01-02+04:00:00+UTC", "2001-01-02T04:00:00%2B01:00"} {
		e.get(p + "/records?from=" + from).is(200).mentions(`"timestamp":"2026-01-02T03:00:00.123Z"`)
	}
}

func TestEnvelopeKeepsBytesAndMediaType(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	p := e.topic("t")
	e.json("POST", p+"/batches", `{"records":[
		{"valueText":"<a/>","contentType":"application/xml"},
		{"valueText":"{\"id\": 1}\r\n","contentType":"application/json"},
		{"value":{"a":"\ud83d"}},
		{"value":{"a":1,"a":2}}]}`).is(200)

	e.holdsBytes(p, "<a/>", "{\"id\": 1}\r\n", `{"a":"\ud83d"}`, `{"a":1,"a":2}`)
	read := e.get(p + "/records").is(200)
	as[openapi.RecordList](read)
	read.mentions(`"contentType":"application/xml"`, `"value":{"id": 1}`,
		`"valueText":"{\"a\":1,\"a\":2}","contentType":"application/json"`)
	e.json("POST", p+"/batches", `{"records":[{"valueText":"\ud83d"}]}`).is(400).mentions("half a surrogate pair")
	e.json("POST", p+"/batches", `{"records":[{"valueText":"a","contentType":"xml"}]}`).is(400).mentions("/records/0/contentType")
}
