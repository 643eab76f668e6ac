package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestJSONBodiesFromTextFiles(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()

	e.doJSON("PUT", "/topics/t", byteOrderMark+"{\"partitions\":2}\r\n\r\n").wantStatus(201).
		wantBodyContains(`"partitions":2`)
	p := "/topics/t/partitions/0"
	e.doJSON("POST", p+"/batches", byteOrderMark+"{\"records\":[\r\n{\"value\":1}]}\r\n").wantStatus(200)
	e.doJSON("POST", "/transactions", byteOrderMark+`{"appends":[{"topic":"t","partition":0,"records":[{"value":2}]}]}`,
		orderKeyHeader).wantStatus(200)
	e.do("POST", p+"/batches", byteOrderMark+`{"records":[{"value":1}]}`, contentTypeForm).
		wantProblem("unsupported-media-type")

	for name, body := range map[string]string{
		"UTF-16": "\xff\xfe{\x00}\x00", "in UTF-16": "\x00{\x00}", "gzip": gzipped(t, "{}"),
	} {
		for _, path := range []string{"/topics", "/topics/t/records", p + "/batches", "/transactions"} {
			e.doJSON("POST", path, body).wantStatus(400).wantBodyContains(name)
		}
		e.do("POST", "/topics/t/records", body, contentTypeNDJSON).wantStatus(400).wantBodyContains(name)
	}

	e.do("POST", p+"/batches", "// exported\n", contentTypeNDJSON).wantStatus(400).
		wantBodyContains("line 1: is not valid JSON: ", "'/'")
	e.wantValues(p, "1", "2")
}

func TestNullIsAbsent(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	e.doJSON("PUT", "/topics/t", `{"partitions":null,"retentionMs":null,"requireIdempotence":null}`).wantStatus(201).
		wantBodyContains(`"partitions":1`)

	p := "/topics/t/partitions/0"
	e.doJSON("POST", p+"/batches", `{"pid":null,"epoch":null,"baseSeq":null,"expectedOffset":null,"records":[
		{"key":null,"keyBase64":null,"headers":null,"timestamp":null,"contentType":null,"valueText":null,"value":1},
		{"valueText":"a","value":null,"valueBase64":null},
		{"value":null,"valueText":null}]}`, "Idempotency-Key: a").wantStatus(200)

	got := e.readRecords(p).Records
	if len(got) != 3 {
		t.Fatalf("got %d records, want 3: %+v", len(got), got)
	}
	if got[0].Key != nil || string(got[0].Value) != "1" {
		t.Errorf("record 0 = %+v, want no key and the value 1", got[0])
	}
	if *got[1].ValueText != "a" {
		t.Errorf("record 1 has the text %q, want a", *got[1].ValueText)
	}
	if string(got[2].Value) != "null" {
		t.Errorf("record 2 has the value %s, want null", got[2].Value)
	}

	e.doJSON("POST", "/topics/t/consumers/c/claim", `{"member":"m","limit":null,"from":null,"values":null}`).
		wantStatus(200)
	e.doJSON("PUT", "/topics/t/consumers/c/partitions/0", `{"nextOffset":1,"generation":null,"rewind":null}`).
		wantStatus(200)

	e.doJSON("PUT", "/topics/t/consumers/c/partitions/0", `{"nextOffset":null}`).wantProblem(malformed)
	e.doJSON("PUT", "/topics/u", `{"partition":null}`).wantStatus(400).wantBodyContains("unknown member")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1,"kee":null}]}`).wantStatus(400).
		wantBodyContains("unknown member")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1,"key":null,"key":"k"}]}`).wantStatus(400).
		wantBodyContains("more than once")
}

func TestTimestampsInDatabaseFormats(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	p := e.createTopic("t")
	e.do("POST", p+"/batches", `{"value":1,"timestamp":"2026-01-02 04:00:00.123456+01"}`, contentTypeNDJSON).
		wantStatus(200)
	e.do("POST", p+"/batches", `{"value":1,"timestamp":"2026-01-02 04:00:00"}`, contentTypeNDJSON).wantStatus(400).
		wantBodyContains("no time zone")
	for _, from := range []string{"2001-01-02%2004:00:00+01", "2001-01-02+04:00:00+UTC", "2001-01-02T04:00:00%2B01:00"} {
		e.get(p + "/records?from=" + from).wantStatus(200).wantBodyContains(`"timestamp":"2026-01-02T03:00:00.123Z"`)
	}
}

func TestJSONBatchKeepsBytesAndMediaType(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", `{"records":[
		{"valueText":"<a/>","contentType":"application/xml"},
		{"valueText":"{\"id\": 1}\r\n","contentType":"application/json"},
		{"value":{"a":"\ud83d"}},
		{"value":{"a":1,"a":2}}]}`).wantStatus(200)

	e.wantValues(p, "<a/>", "{\"id\": 1}\r\n", `{"a":"\ud83d"}`, `{"a":1,"a":2}`)
	read := e.get(p + "/records").wantStatus(200)
	decodeBody[openapi.RecordList](read)
	read.wantBodyContains(`"contentType":"application/xml"`, `"value":{"id": 1}`,
		`"valueText":"{\"a\":1,\"a\":2}","contentType":"application/json"`)
	e.doJSON("POST", p+"/batches", `{"records":[{"valueText":"\ud83d"}]}`).wantStatus(400).
		wantBodyContains("half a surrogate pair")
	e.doJSON("POST", p+"/batches", `{"records":[{"valueText":"a","contentType":"xml"}]}`).wantStatus(400).
		wantBodyContains("/records/0/contentType")
}

// jq prints null for each number that a script takes from an error response.
func TestBatchWithNullNumbersNeedsAKey(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	nulls := batchWithRawIDs("null", "null", "null")

	for _, body := range []string{nulls, `{"pid":null,"records":[{"value":1}]}`} {
		e.doJSON("POST", partition+"/batches", body).wantProblemDetail("idempotence-required", "are null")
	}
	expectEqual(t, 0, len(e.readRecords(partition).Records))

	// Some SDKs send null for each field that is not set.
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		e.doJSON("POST", partition+"/batches", nulls, name+": a").wantStatus(200)
	}
	e.doJSON("POST", partition+"/batches", `{"expectedOffset":null,"records":[{"value":1}]}`).wantStatus(200)
	expectEqual(t, 2, len(e.readRecords(partition).Records))
}
