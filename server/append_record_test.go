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

// A value is read back in the form that fits what was sent.
func TestSingleRecordKeepsItsForm(t *testing.T) {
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

		appended := e.do("POST", "/topics/t/records", tc.body, headers...).wantStatus(200)
		got := decodeBody[openapi.AppendRecordResponse](appended)
		if got.Topic != "t" || got.Partition != 0 || *got.Offset != int64(i) {
			t.Errorf("%q: got %+v, want offset %d in partition 0 of t", tc.body, got, i)
		}
		if got.Duplicate || got.AppendedAt == nil {
			t.Errorf("%q: got %+v, want a new record with appendedAt", tc.body, got)
		}

		read := string(e.get(fmt.Sprintf("/topics/t/partitions/0/records?offset=%d", i)).wantStatus(200).body)
		if !strings.Contains(read, tc.value) {
			t.Errorf("%q was read as %s, want %s", tc.body, read, tc.value)
		}
	}
}

func TestPartitionOfOneRecord(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)

	partition := func(query string) int {
		t.Helper()
		appended := e.do("POST", "/topics/t/records"+query, "x", contentTypeForm).wantStatus(200)
		return decodeBody[openapi.AppendRecordResponse](appended).Partition
	}

	if got := partition("?partition=3&key=k"); got != 3 {
		t.Errorf("partition = %d, want the requested partition 3", got)
	}

	for _, key := range []string{"", "order-17", "order-18", "ä"} {
		if got, want := partition("?key="+key), batch.KeyPartition([]byte(key), 4); got != want {
			t.Errorf("key %q went to %d, Kafka would choose %d", key, got, want)
		}
	}

	var partitions []int
	for range 8 {
		partitions = append(partitions, partition(""))
	}
	slices.Sort(partitions)
	if d := cmp.Diff([]int{0, 0, 1, 1, 2, 2, 3, 3}, partitions); d != "" {
		t.Errorf("partitions of records without a key (-want +got):\n%s", d)
	}

	if got := e.readRecords("/topics/t/partitions/3").Records[0]; *got.Key != "k" {
		t.Errorf("first record of partition 3 has the key %q, want k", *got.Key)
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
		t.Errorf("headers (-want +got):\n%s", d)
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
			t.Errorf("%.40s %v: errors = %+v, want a pointer to %s", tc.query, tc.headers, got.Errors, tc.pointer)
		}
	}

	e.do("POST", "/topics/u/records", "x", contentTypeForm).wantProblem("unknown-topic")
	if n := len(e.readRecords(p).Records); n != 0 {
		t.Errorf("got %d records, want none", n)
	}
}

// A batch without its Content-Type is refused. As a single record it would have no producer id, and would be stored
// again on each retry.
func TestForgottenContentType(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	for _, header := range []string{contentTypeForm, "Content-Type: text/plain", ""} {
		var headers []string
		if header != "" {
			headers = []string{header}
		}
		got := e.do("POST", p+"/batches", `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, headers...).
			wantProblem("unsupported-media-type")
		if !strings.Contains(got.Detail, "Content-Type: application/json") {
			t.Errorf("%q: detail = %q, want it to name the missing Content-Type", header, got.Detail)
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
		t.Errorf("got %d partitions, want 3", got.Partitions)
	}
	e.doJSON("PUT", "/topics/t", `{}`).wantProblem("topic-exists")
}
