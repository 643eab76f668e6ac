package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
)

// TestOneRecordOfAnyClient: the value comes back in the form that fits what was sent.
func TestOneRecordOfAnyClient(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)

	for i, tc := range []struct{ contentType, body, value string }{
		{contentTypeForm, `{"order":17}`, `"value":{"order":17}`},
		{"", `{"order":17}`, `"value":{"order":17}`},
		{contentTypeForm, `a=1&b=2`, `"valueText":"a=1&b=2"`},
		{contentTypeForm, `{"a":1,"a":2}`, `"valueText":"{\"a\":1,\"a\":2}"`},
		{contentTypeForm, "\xff\x00", `"valueBase64":"/wA="`},
		{contentTypeForm, `null`, `"value":null`},
		{"Content-Type: application/json", ` {"records":[]} `, `"value": {"records":[]} `},
		{"Content-Type: text/plain", `{"records":[]}`, `"valueText":"{\"records\":[]}","contentType":"text/plain"`},
		{"Content-Type: image/png", "\x89PNG", `"valueBase64":"iVBORw==","contentType":"image/png"`},
	} {
		var headers []string
		if tc.contentType != "" {
			headers = append(headers, tc.contentType)
		}
		got := decodeBody[openapi.AppendRecordResponse](e.do("POST", "/topics/t/records", tc.body, headers...).wantStatus(200))
		if got.Topic != "t" || got.Partition != 0 || *got.Offset != int64(i) || got.Duplicate || got.AppendedAt == nil {
			t.Errorf("%q: %+v", tc.body, got)
		}
		read := string(e.get(fmt.Sprintf("/topics/t/partitions/0/records?offset=%d", i)).wantStatus(200).body)
		if !strings.Contains(read, tc.value) {
			t.Errorf("%q came back as %s", tc.body, read)
		}
	}
}

func TestPartitionOfOneRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)

	partition := func(query string) int {
		t.Helper()
		return decodeBody[openapi.AppendRecordResponse](e.do("POST", "/topics/t/records"+query, "x", contentTypeForm).wantStatus(200)).Partition
	}
	if got := partition("?partition=3&key=k"); got != 3 {
		t.Errorf("partition 3 was named, it went to %d", got)
	}

	for _, key := range []string{"", "order-17", "order-18", "ä"} {
		if got, want := partition("?key="+key), batch.KeyPartition([]byte(key), 4); got != want {
			t.Errorf("key %q went to %d, Kafka would choose %d", key, got, want)
		}
	}

	var turns []int
	for range 8 {
		turns = append(turns, partition(""))
	}

	slices.Sort(turns)
	if d := cmp.Diff([]int{0, 0, 1, 1, 2, 2, 3, 3}, turns); d != "" {
		t.Errorf("without a key: %s", d)
	}
	if got := e.readRecords("/topics/t/partitions/3").Records[0]; *got.Key != "k" {
		t.Errorf("%+v", got)
	}
}

func TestHeadersOfOneRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.do("POST", "/topics/t/records?headers=traceparent,x-none,X-Tenant", "x", contentTypeForm, "Traceparent: 00-1", "X-Tenant: a",
		"X-Tenant: b", "X-Other: c").wantStatus(200)
	want := []openapi.Header{{Name: "traceparent", Value: "00-1"}, {Name: "X-Tenant", Value: "a"}, {Name: "X-Tenant", Value: "b"}}
	if d := cmp.Diff(want, e.readRecords(p).Records[0].Headers); d != "" {
		t.Error(d)
	}
}

func TestBadRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")

	for _, tc := range []struct {
		query, body string
		code        string
		pointer     string
		headers     []string
	}{
		{"", "{", malformed, "", []string{"Content-Type: application/json"}},
		{"", "{} {}", malformed, "", []string{"Content-Type: application/json"}},
		{"?partition=x", "x", malformed, "/partition", nil},
		{"?partition=-1", "x", malformed, "/partition", nil},
		{"?partition=1", "x", "unknown-partition", "", nil},
		{"?pid=0&epoch=0&baseSeq=0", "x", malformed, "/pid", nil},
		{"", "x", malformed, "/Producer-Id", []string{"Producer-Id: 0"}},
		{"", "x", malformed, "/Record-Key", []string{"Record-Key: k"}},
		{"?headers=authorization", "x", malformed, "/headers", nil},
		{"?headers=x-long", "x", invalid, "/headers", []string{"X-Long: " + strings.Repeat("v", 8<<10+1)}},
		{"?headers=x-*-id", "x", malformed, "/headers", nil},
		{"?nothing=1", "x", malformed, "/nothing", nil},
		{"", "x", "unsupported-media-type", "", []string{"Content-Type: " + batch.ContentType}},
		{"", strings.Repeat("x", 1<<20+1), "too-large", "", []string{contentTypeForm}},
	} {
		got := e.do("POST", "/topics/t/records"+tc.query, tc.body, tc.headers...).wantProblem(tc.code)
		if tc.pointer != "" && (len(got.Errors) == 0 || got.Errors[0].Pointer != tc.pointer) {
			t.Errorf("%.40s %v: %+v", tc.query, tc.headers, got.Errors)
		}
	}

	e.do("POST", "/topics/u/records", "x", contentTypeForm).wantProblem("unknown-topic")
	if n := len(e.readRecords(p).Records); n != 0 {
		t.Errorf("%d records are stored", n)
	}
}

// TestForgottenContentType: a batch that would become one record is refused, because without its
// producer id it would be stored once for each try.
func TestForgottenContentType(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	for _, header := range []string{contentTypeForm, "Content-Type: text/plain", ""} {
		var headers []string
		if header != "" {
			headers = []string{header}
		}
		got := e.do("POST", p+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, headers...).wantProblem("unsupported-media-type")
		if !strings.Contains(got.Detail, "Content-Type: application/json") {
			t.Errorf("%q: %s", header, got.Detail)
		}
	}

	e.do("POST", p+"/batches", "paid", contentTypeForm).wantStatus(200)
	e.do("POST", p+"/batches", `{"record":{"records":1}}`, "Content-Type: text/plain").wantStatus(200)
	e.do("POST", p+"/batches", `[{"records":1}]`, "Content-Type: text/plain").wantStatus(200)
	e.do("POST", p+"/batches", `{"records":1`, "Content-Type: text/plain").wantStatus(200)
}

func TestPutTopicWithoutBody(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.do("PUT", "/topics/t", "").wantStatus(201)
	e.do("PUT", "/topics/t", "").wantStatus(200)
	e.doJSON("PATCH", "/topics/t", `{"partitions":3}`).wantStatus(200)
	if got := decodeBody[openapi.Topic](e.do("PUT", "/topics/t", "").wantStatus(200)); got.Partitions != 3 {
		t.Errorf("%+v", got)
	}
	e.doJSON("PUT", "/topics/t", `{}`).wantProblem("topic-exists")
}
