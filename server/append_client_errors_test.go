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
	e.createTopic("t")
	const batches = "/topics/t/partitions/0/batches"

	e.do("PUT", "/producers/importer", "")
	e.doJSON("POST", batches, `{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`).wantStatus(200)
	e.do("PUT", "/producers/importer", "")
	e.doJSON("POST", batches, `{"pid":0,"epoch":1,"baseSeq":0,"records":[{"value":2}]}`).wantStatus(422).
		wantBodyContains("all of them from sequence 1")
	e.doJSON("POST", batches, `{"pid":0,"epoch":1,"baseSeq":0,"records":[{"value":2},{"value":3}]}`).wantStatus(409).
		wantBodyContains("all of them from sequence 1")

	e.do("POST", "/topics/t/records", "a", "Idempotency-Key: k").wantStatus(200)
	e.do("POST", "/topics/t/records", "b", "Idempotency-Key: k").
		wantStatus(422).wantBodyContains("use a new key only for new records")
}

func TestDamagedBatchIsStoredOnlyByTheRecordsRoute(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	partition := e.createTopic("t")

	causes := map[string]string{
		"pid=0&epoch=0&baseSeq=0&records=value":                    "form-encoded",
		`'{pid:0,epoch:0,baseSeq:0,records:[{value:a}]}'`:          "cmd.exe",
		`{"pid":,"epoch":0,"baseSeq":0,"records":[{"value":"a"}]}`: "/pid: is not valid JSON",
		`{"value":1}` + "\n" + `{"value":2}`:                       "Content-Type: application/x-ndjson",
		`[{"value":1},{"value":2}]`:                                "Content-Type: application/json",
		gzipped(t, `{"records":[{"value":1}]}`):                    "Content-Encoding: gzip",
	}

	for body, cause := range causes {
		e.do(http.MethodPost, partition+"/batches", body, contentTypeForm).
			wantProblemDetail("unsupported-media-type", cause)
		e.do(http.MethodPost, "/topics/t/records", body, contentTypeForm).wantStatus(http.StatusOK)
	}
	if got := len(e.readRecords(partition).Records); got != len(causes) {
		t.Errorf("the topic has %d records, want %d", got, len(causes))
	}
}

func TestUnserializedObjectIsRefusedUnlessItIsMeantAsText(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks, withDurableStreams).unchecked()
	partition := e.createTopic("t")
	const text, records, key = "[object Object]", "/topics/t/records", "Idempotency-Key: order-17"

	for _, path := range []string{records, records + "?idempotencyKeyFrom=each:digest", partition + "/batches"} {
		for _, media := range []string{
			"text/plain;charset=UTF-8", "application/json", "application/x-ndjson", "application/octet-stream",
		} {
			e.do(http.MethodPost, path, text, key, "Content-Type: "+media).
				wantProblemDetail("malformed-request", "JSON.stringify")
		}
	}

	e.do(http.MethodPost, records, "failed: "+text, key, contentTypeForm).wantStatus(http.StatusOK)
	e.doJSON(http.MethodPost, partition+"/batches", `{"records":[{"valueText":"`+text+`"}]}`).wantStatus(http.StatusOK)
	// This is the request of the Go client's AppendEach, which puts no line break after the last value.
	e.do(http.MethodPost, records+"?idempotencyKeyFrom=each:digest&missingKey=store", text,
		"Content-Type: application/x-ndjson").wantStatus(http.StatusOK)
	e.doJSON(http.MethodPut, "/topics/t/source",
		`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"digest"}`).wantStatus(201)
	e.do(http.MethodPost, "/hooks/t", text, contentTypePlain, "X-Pass: sesame").wantStatus(http.StatusOK)
	if got := len(e.readRecords(partition).Records); got != 4 {
		t.Errorf("the topic has %d records, want 4", got)
	}

	e.do(http.MethodPut, "/v1/stream/a", text, contentTypePlain).wantStatus(http.StatusCreated)
	e.do(http.MethodPost, "/v1/stream/a", text, contentTypePlain).wantStatus(http.StatusNoContent)
	expectEqual(t, text+text, string(e.get("/v1/stream/a").body))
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
	partition := e.createTopic("t")
	chunked := e.unchecked()
	chunked.client.Transport = chunkedTransport{}
	const records, key = "/topics/t/records", "Idempotency-Key: order-17"
	mediaTypes := []string{
		"application/json", "Application/JSON; charset=utf-8", "application/cloudevents+json",
		"text/csv", "text/plain", "application/octet-stream",
	}

	for _, path := range []string{records, partition + "/batches"} {
		for _, mediaType := range mediaTypes {
			chunked.do(http.MethodPost, path, "", key, "Content-Type: "+mediaType).wantProblemDetail("malformed-request",
				"already consumed")
		}
	}
	chunked.doJSON(http.MethodPost, records, `{"order":17}`, key).wantStatus(http.StatusOK)

	// An empty body is stored if it has a length, or no key.
	e.doJSON(http.MethodPost, records, "", "Idempotency-Key: with-length").wantStatus(http.StatusOK)
	chunked.doJSON(http.MethodPost, records, "").wantStatus(http.StatusOK)
	if got := len(e.readRecords(partition).Records); got != 3 {
		t.Errorf("the topic has %d records, want 3", got)
	}
}

// Empty NDJSON has no records, so a 200 would tell the sender that its lines are stored.
func TestConsumedNDJSONIsRefused(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, withWebhooks).unchecked()
	partition := e.createTopic("t")
	e.putTokenSource(`"idempotencyKeyFrom":"each:/id"`)
	chunked := e.unchecked()
	chunked.client.Transport = chunkedTransport{}

	const records = "/topics/t/records"
	for i, c := range []struct{ path, header string }{
		{records, "Idempotency-Key: night-17"},
		{records, "Accept: */*"},
		{records + "?idempotencyKeyFrom=each:/id", "Accept: */*"},
		{"/hooks/t", "X-Pass: sesame"},
	} {
		chunked.do(http.MethodPost, c.path, "", contentTypeNDJSON, c.header).wantProblemDetail(malformed, "already consumed")

		// A log shipper's test of its URL has a length.
		e.do(http.MethodPost, c.path, "", contentTypeNDJSON, c.header).wantStatus(http.StatusOK)
		chunked.do(http.MethodPost, c.path, `{"id":`+decimal(int64(i))+`}`, contentTypeNDJSON, c.header).wantStatus(http.StatusOK)
		expectEqual(t, i+1, len(e.readRecords(partition).Records))
	}
}

func TestConsumedBodyTakesNoKeyFromAnySource(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t, withWebhooks).unchecked()
	partition := e.createTopic("t")
	e.doJSON(http.MethodPost, "/producers", "").wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPut, "/topics/t/source",
		`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"header:X-Id"}`).wantStatus(http.StatusCreated)
	chunked := e.unchecked()
	chunked.client.Transport = chunkedTransport{}
	headers := []string{"Content-Type: application/cloudevents+json", "X-Id: 17", "X-Pass: sesame"}

	paths := []string{
		"/topics/t/records?idempotencyKeyFrom=header:X-Id", "/topics/t/records?idempotencyKeyFrom=digest",
		"/topics/t/records?idempotencyKeyFrom=body:/id&missingKey=store", partition + "/batches?pid=0&epoch=0&baseSeq=0",
		"/hooks/t",
	}

	for _, path := range paths {
		chunked.do(http.MethodPost, path, "", headers...).wantProblemDetail("malformed-request", "already consumed")
		chunked.do(http.MethodPost, path, `{"id":1}`, headers...).wantStatus(http.StatusOK)
	}

	chunked.do(http.MethodPost, paths[0], "", "X-Id: 18", "Content-Type: text/csv").wantProblem("malformed-request")
	chunked.do(http.MethodPost, paths[0], "", "X-Id: without a media type").wantProblemDetail("malformed-request",
		"already consumed")
	if got := len(e.readRecords(partition).Records); got != len(paths) {
		t.Errorf("the topic has %d records, want %d", got, len(paths))
	}
}

func TestLinesThatLostTheirLineBreaksAreRefused(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.createTopic("t")
	const (
		ndjson  = "Content-Type: application/x-ndjson"
		lenient = "/topics/t/records?idempotencyKeyFrom=each:/id&missingKey=store"
	)

	for _, path := range []string{
		lenient, "/topics/t/records?idempotencyKeyFrom=each:/id", "/topics/t/records?idempotencyKeyFrom=digest&missingKey=store",
	} {
		for _, body := range []string{
			`{"id":1}{"id":2}`, `{"id":1} {"id":2} {"id":3}`, "\ufeff" + `{"id":1}{"id":2}Traceback{"id":3}`,
		} {
			detail := e.do(http.MethodPost, path, body, ndjson).wantProblem("malformed-request").Detail
			if !strings.Contains(detail, "--data-binary") || strings.Contains(detail, "missingKey") {
				t.Errorf("%s with %q: detail = %q, want advice to use --data-binary and not missingKey", path, body, detail)
			}
		}
	}

	for _, body := range []string{
		"Traceback", `{"id":1} was sent`, `{"id":1} {"id":2} differ`, "{a}{b}", "17 18",
		// These have a line break, so nothing has removed any.
		`{"id":1}{"id":2}` + "\n" + `{"id":3}`, `{"id":1}{"id":2}` + "\r\n", "{}{} is not a valid template\n",
	} {
		e.do(http.MethodPost, lenient, body, ndjson).wantStatus(http.StatusOK)
	}

	if got := len(e.readRecords(partition).Records); got != 9 {
		t.Errorf("the topic has %d records, want 9", got)
	}
}

// A JSON batch may have its producer id, epoch and sequence in the query or in the headers.
func TestProducerNumbersBesideAJSONBatch(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.createTopic("t")
	e.doJSON(http.MethodPost, "/producers", "").wantStatus(http.StatusCreated)

	const query, records = "/batches?pid=0&epoch=0&baseSeq=0", `"records":[{"value":1}]}`
	headers := []string{"Producer-Id: 0", "Producer-Epoch: 0", "Producer-Seq: 0"}
	for i, response := range []*response{
		e.doJSON(http.MethodPost, partition+query+"&expectedOffset=0", "{"+records),
		e.doJSON(http.MethodPost, partition+"/batches", "{"+records, headers...),
		e.doJSON(http.MethodPost, partition+query, `{"pid":0,"epoch":0,"baseSeq":0,`+records, headers...),
		e.doJSON(http.MethodPost, partition+query, `{"pid":null,"epoch":null,"baseSeq":null,`+records),
		e.doJSON(http.MethodPost, partition+"/batches?baseSeq=0", `{"pid":0,"epoch":0,`+records),
	} {
		if duplicate := response.wantStatus(http.StatusOK).header.Get("Idempotent-Replayed") != ""; duplicate != (i > 0) {
			t.Errorf("attempt %d: duplicate = %t, want %t", i, duplicate, i > 0)
		}
	}

	const next = `{"pid":0,"epoch":0,"baseSeq":1,`
	e.doJSON(http.MethodPost, partition+query, next+records).
		wantProblemDetail("malformed-request", "is 1 in the body, but 0")
	e.doJSON(http.MethodPost, partition+"/batches?expectedOffset=0", next+records).wantProblem("offset-mismatch")
	if got := len(e.readRecords(partition).Records); got != 1 {
		t.Errorf("the topic has %d records, want 1", got)
	}
}

// If an integer has quotes, a decimal point or an exponent, the error says so.
func TestIntegerErrorsNameTheNotation(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	partition := e.createTopic("t")
	for number, cause := range map[string]string{
		`"17"`: "quotes", "17.0": "decimal point", "4.59949e+09": "exponent", "1E3": "exponent",
	} {
		for _, response := range []*response{
			e.doJSON(http.MethodPost, partition+"/batches", `{"pid":`+number+`,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`),
			e.do(http.MethodPost, partition+"/batches?epoch=0&baseSeq=0&pid="+number, "a"),
			e.do(http.MethodPost, partition+"/batches?epoch=0&baseSeq=0", "a", "Producer-Id: "+number),
			e.doJSON(http.MethodPut, "/topics/t/consumers/c/partitions/0", `{"nextOffset":`+number+`}`),
			e.doJSON(http.MethodPost, partition+"/erase", `{"offsets":[`+number+`]}`),
			e.get(partition + "/producers/" + number),
		} {
			response.wantProblemDetail("malformed-request", cause)
		}
	}
}

// If a client posts to a path of Confluent's REST Proxy, the error names oncelog's append routes.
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
		response := e.doJSON(http.MethodPost, path, `{"records":[{"value":1}]}`)
		response.wantProblemDetail(code, "/topics/{topic}/records")
		response.wantProblemDetail(code, "/topics/{topic}/partitions/{partition}/batches")
	}

	detail := e.doJSON(http.MethodPost, "/topics/t/source", "{}").wantProblem("method-not-allowed").Detail
	if strings.Contains(detail, "append") {
		t.Errorf("detail = %q, want no advice on appends for a request that is not one", detail)
	}
}

func TestFirstOfARepeatedPreferenceCounts(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	batches := e.createTopic("t") + "/batches"

	for prefer, want := range map[string]string{
		"wait=0, wait=5": "wait=0", `return=minimal, Wait = "0"; a=b`: "wait=0", "WAIT=5, wait=0": "",
	} {
		response := e.doJSON(http.MethodPost, batches, `{"records":[{"value":1}]}`, "Prefer: "+prefer).
			wantStatus(http.StatusOK)
		if got := response.header.Get("Preference-Applied"); got != want {
			t.Errorf("%s: the server applied %q, want %q", prefer, got, want)
		}
	}
}
