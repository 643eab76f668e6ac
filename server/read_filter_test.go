package server_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/batch"
)

// encodeQuery returns a query string with parameters that are given as NAME=VALUE.
func encodeQuery(parameters ...string) string {
	q := url.Values{}
	for _, p := range parameters {
		name, value, _ := strings.Cut(p, "=")
		q.Add(name, value)
	}
	return q.Encode()
}

// Every way of reading selects the same records for a filter.
func TestSelectRecords(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", `{"records":[
		{"key":"anna","value":{"type":"invoice.paid","n":1.50,"ok":true,"to":"zo\u00eb\u0040example.org"}},
		{"key":"bert","value":{"type":"invoice.voided","n":1.5,"ok":null,"sum":"a=b"},"headers":[{"name":"Shop","value":"x"},{"name":"shop","value":"y"}]},
		{"valueText":"type=refund&to=ZO%C3%8B%40example.org"},
		{"key":"Zoë@example.org","value":null},
		{"key":"","value":"anna","headers":[{"name":"reply-to","value":"<zoë@example.org>"}]}]}`).wantStatus(200)

	e.do("POST", "/topics/t/close", "").wantStatus(200) // so that event streams end
	for query, want := range map[string][]int64{
		encodeQuery("where=body:/type=invoice.paid"):                            {0},
		encodeQuery("where=body:/type=invoice"):                                 nil,
		encodeQuery("where=body:/type=invoice.*"):                               {0, 1},
		encodeQuery("where=body:/type=refund", "where=body:/type=invoice.paid"): {0, 2},
		encodeQuery("where=body:/type=*", "where=key=b*"):                       {1},
		encodeQuery("where=body:/n=1.5"):                                        {1},
		encodeQuery("where=body:/ok=true"):                                      {0},
		encodeQuery("where=body:/ok=null"):                                      nil,
		encodeQuery("where=body:/sum=a=b"):                                      {1},
		encodeQuery("where=body:/to=zoë@example.org"):                           {0},
		encodeQuery("where=header:SHOP=y"):                                      {1},
		encodeQuery("where=key="):                                               {4},
		encodeQuery("contains=zoë@example.org"):                                 {0, 2, 3, 4},
		encodeQuery("contains=reply-to"):                                        nil,
		encodeQuery("contains=zoë@", "key=anna"):                                {0},
		encodeQuery("contains=zoë@", "where=body:/type=refund"):                 {2},
	} {
		for _, way := range []struct{ path, accept string }{
			{p + "/records", "application/json"},
			{p + "/records", "application/x-ndjson"},
			{p + "/records", "text/event-stream"},
			{"/topics/t/records", "application/json"},
			{"/topics/t/records", "text/event-stream"},
			{"/topics/t/export.ndjson", "*/*"},
			{"/topics/t/export.csv", "*/*"},
		} {
			body := string(e.get(way.path+"?"+query, "Accept: "+way.accept).wantStatus(200).body)
			got := slices.DeleteFunc(offsetRange(0, 5), func(offset int64) bool {
				return !strings.Contains(body, fmt.Sprintf(`"offset":%d,`, offset)) &&
					!strings.Contains(body, fmt.Sprintf("\r\n0,%d,", offset))
			})
			if !slices.Equal(got, want) {
				t.Errorf("%s?%s as %s: got offsets %v, want %v", way.path, query, way.accept, got, want)
			}
		}
	}
}

func TestSearchContinuesAfterAnEmptyPage(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	p := e.createTopic("t")
	fillPartition(e, p, 10_500, 500)

	for _, query := range []string{"contains=10499", "where=body:=10499"} {
		first := decodeBody[openapi.RecordList](e.get(p + "/records?" + query).wantStatus(200))
		if len(first.Records) != 0 || first.NextOffset != 10_000 {
			t.Errorf("%s: the first page has %d records and ends at %d, want 0 and 10,000",
				query, len(first.Records), first.NextOffset)
		}
		found, _, requests := readWholeTopic(e, query, "")
		if !slices.Equal(found[0], []int64{10_499}) || requests != 2 {
			t.Errorf("%s: got %v in %d requests, want offset 10,499 in 2", query, found, requests)
		}
	}
}

// The client learns why a search was refused, and neither the log nor a trace contains the search text.
func TestSearchRefusals(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	e := newEnv(t, func(o *server.Options) {
		o.Traces = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	}).unchecked()

	p := e.createTopic("t")
	longest := "secret" + strings.Repeat("x", 1018)
	for _, path := range []string{p + "/records?", "/topics/t/records?", "/topics/t/export.csv?", "/topics/t/export.ndjson?"} {
		e.get(path + "contains=" + longest + "&where=key=" + longest).wantStatus(200)
		e.get(path + "where=body:/a>b=>c!=d==").wantStatus(200) // Only the first equals sign is an operator.
		for query, cause := range map[string]string{
			"contains=":                        "contains: must not be empty",
			"contains=secret&contains=secret":  "contains: is given more than once",
			"contains=x" + longest:             "contains: has a text of more than 1024 bytes",
			"where=key=x" + longest:            "where: has a text of more than 1024 bytes",
			"where=secret":                     "where: must be PLACE=TEXT",
			"where=body:/secret>=100":          "where: has the operator >=",
			"where=body:/secret+%3C%3D+100":    "where: has the operator <=",
			"where=header:secret!=secret":      "where: has the operator !=",
			"where=key==secret":                "where: has the operator ==",
			"where=secret=secret":              "where: has a wrong place",
			"where=body:secret=secret":         "where: has a wrong place",
			"where=body=secret":                "where: has a wrong place",
			"where=form:secret=secret":         "where: has a wrong place",
			"contains=secret%zz":               "is not a query parameter",
			"contains=secret;":                 "is not a query parameter",
			"contains=smith&secret":            "unknown parameter",
			"contains%3Dsecret":                "unknown parameter",
			"contains=secret&from=the+morning": "from: must be",
		} {
			if got := e.get(path + query).wantProblem(malformed).Detail; !strings.Contains(got, cause) {
				t.Errorf("%s%.40s: detail = %q, want it to contain %q", path, query, got, cause)
			}
		}
	}

	for _, name := range []string{"contains", "where"} {
		refusal := e.get(p+"/records?"+name+"=key=secret", "Accept: "+batch.ContentType).wantProblem(malformed)
		if !slices.Equal(errorPointers(refusal), []string{"/" + name}) {
			t.Errorf("binary read: error pointers = %q, want /%s: %s", errorPointers(refusal), name, refusal.Detail)
		}
	}

	recorded := string(e.logText())
	for _, span := range spans.Ended() {
		recorded += fmt.Sprint(span.Name(), span.Attributes(), span.Events(), span.Status())
	}
	if strings.Contains(recorded, "secret") {
		t.Errorf("the log or a trace contains a search text:\n%s", recorded)
	}
	if !strings.Contains(recorded, "malformed-request") || len(spans.Ended()) == 0 {
		t.Errorf("got %d spans and this text, want spans and the refusals:\n%s", len(spans.Ended()), recorded)
	}
}
