package server_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// namesCause fails the test unless the response is a problem with the code, and its detail contains the cause.
func (a *answer) namesCause(code, cause string) {
	a.t.Helper()
	if detail := a.problem(code).Detail; !strings.Contains(detail, cause) {
		a.t.Errorf("%q does not mention %q", detail, cause)
	}
}

func TestDamagedBatchIsStoredOnlyByTheRecordsRoute(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	partition := e.topic("t")
	causes := map[string]string{
		"pid=0&epoch=0&baseSeq=0&records=value":                    "form-encoded",
		`'{pid:0,epoch:0,baseSeq:0,records:[{value:a}]}'`:          "cmd.exe",
		`{"pid":,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`: "/pid: is not valid JSON",
	}
	for body, cause := range causes {
		e.do(http.MethodPost, partition+"/batches", body, form).namesCause("unsupported-media-type", cause)
		e.do(http.MethodPost, "/topics/t/records", body, form).is(http.StatusOK)
	}
	if got := len(e.records(partition).Records); got != len(causes) {
		t.Errorf("the topic has %d records, want %d", got, len(causes))
	}
}

// chunkedTransport sends every body without a Content-Length.
type chunkedTransport struct{}

func (chunkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(r.Body), -1, []string{"chunked"}
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

func TestRetryWithConsumedBodyLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.topic("t")
	chunked := e.unchecked()
	chunked.client.Transport = chunkedTransport{}
	const records, key = "/topics/t/records", "Idempotency-Key: order-17"
	for _, path := range []string{records, partition + "/batches"} {
		for _, mediaType := range []string{"application/json", "Application/JSON; charset=utf-8", "application/cloudevents+json"} {
			chunked.do(http.MethodPost, path, "", key, "Content-Type: "+mediaType).namesCause("malformed-request", "already consumed")
		}
	}
	chunked.json(http.MethodPost, records, `{"order":17}`, key).is(http.StatusOK)

	// An empty body is stored if any one of the three conditions does not hold.
	e.json(http.MethodPost, records, "", "Idempotency-Key: with-length").is(http.StatusOK)
	chunked.json(http.MethodPost, records, "").is(http.StatusOK)
	chunked.do(http.MethodPost, records, "", "Idempotency-Key: text", "Content-Type: text/plain").is(http.StatusOK)
	if got := len(e.records(partition).Records); got != 4 {
		t.Errorf("the topic has %d records, want 4", got)
	}
}

func TestIntegerErrorsNameTheNotation(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.topic("t")
	for number, cause := range map[string]string{`"17"`: "quotes", "17.0": "decimal point", "4.59949e+09": "exponent", "1E3": "exponent"} {
		for _, response := range []*answer{
			e.json(http.MethodPost, partition+"/batches", `{"pid":`+number+`,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`),
			e.do(http.MethodPost, partition+"/batches?epoch=0&baseSeq=0&pid="+number, "a"),
			e.do(http.MethodPost, partition+"/batches?epoch=0&baseSeq=0", "a", "Producer-Id: "+number),
			e.json(http.MethodPut, "/topics/t/consumers/c/partitions/0", `{"nextOffset":`+number+`}`),
			e.json(http.MethodPost, partition+"/erase", `{"offsets":[`+number+`]}`),
			e.get(partition + "/producers/" + number),
		} {
			response.namesCause("malformed-request", cause)
		}
	}
}

func TestGuessedAppendPathsNameTheRoutes(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	for path, code := range map[string]string{
		"/topics/t":                       "method-not-allowed",
		"/topics/t/partitions/0":          "method-not-allowed",
		"/topics/t/partitions/0/records":  "method-not-allowed",
		"/topics/t/batches":               "not-found",
		"/v3/clusters/c/topics/t/records": "not-found",
	} {
		response := e.json(http.MethodPost, path, `{"records":[{"value":1}]}`)
		response.namesCause(code, "/topics/{topic}/records")
		response.namesCause(code, "/topics/{topic}/partitions/{partition}/batches")
	}
	if detail := e.json(http.MethodPost, "/topics/t/source", "{}").problem("method-not-allowed").Detail; strings.Contains(detail, "append") {
		t.Errorf("a request that is not an append gets %q", detail)
	}
}
