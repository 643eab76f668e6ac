package server_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestRefusalsAdviseNeitherLossNorDuplicates(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.topic("t")
	const batches = "/topics/t/partitions/0/batches"
	e.do("PUT", "/producers/importer", "")
	e.json("POST", batches, `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`).is(200)
	e.do("PUT", "/producers/importer", "")
	e.json("POST", batches, `{"pid":0,"epoch":1,"baseSeq":0,"records":[{"value":2}]}`).is(422).mentions("all of them from sequence 1")
	e.json("POST", batches, `{"pid":0,"epoch":1,"baseSeq":0,"records":[{"value":2},{"value":3}]}`).is(409).mentions("all of them from sequence 1")

	e.do("POST", "/topics/t/records", "--a--", "Idempotency-Key: k", "Content-Type: multipart/form-data; boundary=a").is(200)
	e.do("POST", "/topics/t/records", "--b--", "Idempotency-Key: k", "Content-Type: multipart/form-data; boundary=b").is(422).mentions("new boundary")
}

func TestDamagedBatchIsStoredOnlyByTheRecordsRoute(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	partition := e.topic("t")

	causes := map[string]string{
		"pid=0&epoch=0&baseSeq=0&records=value":                    "form-encoded",
		`'{pid:0,epoch:0,baseSeq:0,records:[{value:a}]}'`:          "cmd.exe",
		`{"pid":,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`: "/pid: is not valid JSON",
		`{"value":1}` + "\n" + `{"value":2}`:                       "Content-Type: application/x-ndjson",
		`[{"value":1},{"value":2}]`:                                "Content-Type: application/json",
		gzipped(t, `{"records":[{"value":1}]}`):                    "Content-Encoding: gzip",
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
	mediaTypes := []string{
		"application/json", "Application/JSON; charset=utf-8", "application/cloudevents+json",
		"text/csv", "text/plain", "application/octet-stream",
	}
	for _, path := range []string{records, partition + "/batches"} {
		for _, mediaType := range mediaTypes {
			chunked.do(http.MethodPost, path, "", key, "Content-Type: "+mediaType).namesCause("malformed-request",
				"already consumed")
		}
	}
	chunked.json(http.MethodPost, records, `{"order":17}`, key).is(http.StatusOK)

	// An empty body is stored if it has a length, or no key. Empty NDJSON is accepted, but holds no record.
	e.json(http.MethodPost, records, "", "Idempotency-Key: with-length").is(http.StatusOK)
	chunked.json(http.MethodPost, records, "").is(http.StatusOK)
	for _, lines := range []string{"", "17\n"} {
		headers := []string{"Idempotency-Key: lines", "Content-Type: application/jsonl"}
		chunked.do(http.MethodPost, records, lines, headers...).is(http.StatusOK)
	}
	if got := len(e.records(partition).Records); got != 4 {
		t.Errorf("the topic has %d records, want 4", got)
	}
}

func TestConsumedBodyTakesNoKeyFromAnySource(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, withWebhooks).unchecked()
	partition := e.topic("t")
	e.json(http.MethodPost, "/producers", "").is(http.StatusCreated)
	e.json(http.MethodPut, "/topics/t/source",
		`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"header:X-Id"}`).is(http.StatusCreated)
	chunked := e.unchecked()
	chunked.client.Transport = chunkedTransport{}
	headers := []string{"Content-Type: application/cloudevents+json", "X-Id: 17", "X-Pass: sesame"}

	paths := []string{
		"/topics/t/records?idempotencyKeyFrom=header:X-Id", "/topics/t/records?idempotencyKeyFrom=digest",
		"/topics/t/records?idempotencyKeyFrom=body:/id&missingKey=store", partition + "/batches?pid=0&epoch=0&baseSeq=0",
		"/hooks/t",
	}

	for _, path := range paths {
		chunked.do(http.MethodPost, path, "", headers...).namesCause("malformed-request", "already consumed")
		chunked.do(http.MethodPost, path, `{"id":1}`, headers...).is(http.StatusOK)
	}

	chunked.do(http.MethodPost, paths[0], "", "X-Id: 18", "Content-Type: text/csv").problem("malformed-request")
	chunked.do(http.MethodPost, paths[0], "", "X-Id: without a media type").namesCause("malformed-request", "already consumed")
	if got := len(e.records(partition).Records); got != len(paths) {
		t.Errorf("the topic has %d records, want %d", got, len(paths))
	}
}

func TestLinesThatLostTheirLineBreaksAreRefused(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.topic("t")
	const ndjson, lenient = "Content-Type: application/x-ndjson", "/topics/t/records?idempotencyKeyFrom=each:/id&missingKey=store"
	for _, path := range []string{
		lenient, "/topics/t/records?idempotencyKeyFrom=each:/id", "/topics/t/records?idempotencyKeyFrom=digest&missingKey=store",
	} {
		for _, body := range []string{
			`{"id":1}{"id":2}`, `{"id":1} {"id":2} {"id":3}`, "\ufeff" + `{"id":1}{"id":2}Traceback{"id":3}`,
		} {
			detail := e.do(http.MethodPost, path, body, ndjson).problem("malformed-request").Detail
			if !strings.Contains(detail, "--data-binary") || strings.Contains(detail, "missingKey") {
				t.Errorf("%s: %q is refused with %q", path, body, detail)
			}
		}
	}

	for _, body := range []string{
		"Traceback", `{"id":1} was sent`, `{"id":1} {"id":2} differ`, "{a}{b}", "17 18",
		// These have a line break, so nothing has removed any.
		`{"id":1}{"id":2}` + "\n" + `{"id":3}`, `{"id":1}{"id":2}` + "\r\n", "{}{} is not a valid template\n",
	} {
		e.do(http.MethodPost, lenient, body, ndjson).is(http.StatusOK)
	}
	if got := len(e.records(partition).Records); got != 9 {
		t.Errorf("the topic has %d records, want 9", got)
	}
}

func TestProducerNumbersBesideAJSONBatch(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.topic("t")
	e.json(http.MethodPost, "/producers", "").is(http.StatusCreated)

	const query, records = "/batches?pid=0&epoch=0&baseSeq=0", `"records":[{"value":1}]}`
	headers := []string{"Producer-Id: 0", "Producer-Epoch: 0", "Producer-Seq: 0"}
	for i, response := range []*answer{
		e.json(http.MethodPost, partition+query+"&expectedOffset=0", "{"+records),
		e.json(http.MethodPost, partition+"/batches", "{"+records, headers...),
		e.json(http.MethodPost, partition+query, `{"pid":0,"epoch":0,"baseSeq":0,`+records, headers...),
		e.json(http.MethodPost, partition+query, `{"pid":null,"epoch":null,"baseSeq":null,`+records),
		e.json(http.MethodPost, partition+"/batches?baseSeq=0", `{"pid":0,"epoch":0,`+records),
	} {
		if duplicate := response.is(http.StatusOK).header.Get("Idempotent-Replayed") != ""; duplicate != (i > 0) {
			t.Errorf("attempt %d: duplicate is %t", i, duplicate)
		}
	}

	const next = `{"pid":0,"epoch":0,"baseSeq":1,`
	e.json(http.MethodPost, partition+query, next+records).namesCause("malformed-request", "is 1 in the body, but 0")
	e.json(http.MethodPost, partition+"/batches?expectedOffset=0", next+records).problem("offset-mismatch")
	if got := len(e.records(partition).Records); got != 1 {
		t.Errorf("the topic has %d records, want 1", got)
	}
}

func TestIntegerErrorsNameTheNotation(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.topic("t")
	for number, cause := range map[string]string{
		`"17"`: "quotes", "17.0": "decimal point", "4.59949e+09": "exponent", "1E3": "exponent",
	} {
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

func TestFirstOfARepeatedPreferenceCounts(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	batches := e.topic("t") + "/batches"

	for prefer, want := range map[string]string{
		"wait=0, wait=5": "wait=0", `return=minimal, Wait = "0"; a=b`: "wait=0", "WAIT=5, wait=0": "",
	} {
		response := e.json(http.MethodPost, batches, `{"records":[{"value":1}]}`, "Prefer: "+prefer).is(http.StatusOK)
		if got := response.header.Get("Preference-Applied"); got != want {
			t.Errorf("%s: the server applied %q, want %q", prefer, got, want)
		}
	}
}
